// The first page: what needs a look, then every device as one cell of a map.
import { Component, html, useMemo, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { useTopic } from "./wire.js";
import { Advice, ago, Bar, cell, degrees, Failure, inOrder, Loading, look, mood, percent, size, State, stateName, Table, useClock, useMay, useSome, versionOf } from "./parts.js";

const SHOWN_PROBLEMS = 20;
const SHOWN_LINES = 100;
// So many devices have room for a card each; more are cells of a map.
const CARDS = 60;

export function Fleet() {
  const { rows, failure } = useTopic("nodes");
  const pairings = useTopic("pairings").rows;
  const workloads = useTopic("workloads").rows;
  const cluster = useTopic("cluster").rows;
  const may = useMay();
  if (failure) return html`<h1>${say("fleet")}</h1><${Failure} why=${failure} />`;
  if (!rows) return html`<${Loading} />`;
  const nodes = [...rows.values()].sort((a, b) => inOrder(a.name, b.name));
  const ailing = ill(nodes);
  const problems = [...asking(pairings), ...notes(cluster), ...ailing, ...stuck(workloads)];
  return html`
    <h1 aria-live="polite">${headline(nodes.length, ailing.length, problems.length - ailing.length)}</h1>
    ${nodes.length === 0 && may("admin") && html`<p><a class="button" href="#/add">${say("addFirst")}</a></p>`}
    ${problems.length > 0 && html`<${Problems} list=${problems} />`}
    ${nodes.length > 0 && html`<${Devices} nodes=${nodes} />`}`;
}

/** Counts devices and other things apart. */
function headline(devices, ailing, others) {
  const counted = (n, one, many) => n > 0 && (n === 1 ? say(one) : say(many, { n }));
  return [
    counted(devices, "device", "devices") || say("noDevices"), counted(ailing, "needsLook", "needLook"),
    counted(others, "otherNeedsLook", "othersNeedLook"), devices > 0 && !ailing && !others && say("allWell"),
  ].filter(Boolean).join(", ");
}

// ---- what needs a look

const asking = (pairings) => [...(pairings?.values() || [])].filter((one) => one.state === "pending").map((one) => ({
  key: one.pairing_id, state: "joining", href: "#/waiting", name: one.name || one.hardware, why: say("asksToJoin"),
}));

const notes = (cluster) => [...(cluster?.values() || [])].flatMap((one) => one.notes.map((note) => ({
  key: note, state: "note", name: one.name, why: note,
})));

const ill = (nodes) => nodes.filter((node) => !["ready", "cordoned", "draining"].includes(mood(node))).map((node) => ({
  key: node.node_uid, state: mood(node), href: `#/nodes/${node.node_uid}`, name: node.name, since: node.since_ms,
  why: node.reason, next: node.next_step,
}));

// A replica that ended too early and waits for its next try.
const triesAgain = (one) => one.state === "starting" && one.assignments.some((place) => place.state === "preparing" && place.restarts > 0);

const stuck = (workloads) => [...(workloads?.values() || [])]
  .filter((one) => ["pending", "failed"].includes(one.state) || (one.state === "running" && one.reason) || triesAgain(one))
  .map((one) => ({
    key: one.workload_id, state: ["running", "starting"].includes(one.state) ? "ailing" : one.state, href: `#/workloads/${one.workload_id}`,
    name: one.name, since: one.since_ms, why: one.reason,
  }));

function Problems({ list }) {
  const at = useClock(10000);
  const [shown, more] = useSome(list, SHOWN_PROBLEMS);
  return html`<section aria-labelledby="look"><h2 id="look">${say("look")}</h2><ul class="problems">
    ${shown.map((one) => html`<li key=${one.key}>
      <div><${State} of=${one.state} /> ${one.href ? html`<a href=${one.href}><strong>${one.name}</strong></a>` : html`<strong>${one.name}</strong>`}
        ${one.since && html` <span class="quiet">${ago(one.since, at)}</span>`}</div>
      <div>${one.why}${one.next && html`<${Advice} text=${one.next} />`}</div></li>`)}
    </ul>
    ${more}</section>`;
}

// ---- every device

function Devices({ nodes }) {
  const [by, setBy] = useState(nodes.length > CARDS ? "class" : "");
  const [asked, setAsked] = useState("");
  const [isTable, setTable] = useState(false);
  const labels = useMemo(() => [...new Set(nodes.flatMap((node) => Object.keys(node.labels)))].sort(), [nodes]);
  const wanted = asked.trim().toLowerCase();
  const shown = wanted ? nodes.filter((node) => says(node).includes(wanted)) : nodes;
  const groups = new Map();
  for (const node of shown) {
    const name = group(node, by);
    if (!groups.has(name)) groups.set(name, []);
    groups.get(name).push(node);
  }
  return html`<section aria-label=${say("fleet")}>
    <form class="tools" onSubmit=${(event) => event.preventDefault()}>
      <label>${say("groupBy")} <select value=${by} onChange=${(event) => setBy(event.target.value)}>
        <option value="">${say("nothing")}</option><option value="class">${say("class")}</option><option value="state">${say("state")}</option>
        ${labels.map((name) => html`<option value="label:${name}">${name}</option>`)}</select></label>
      <label>${say("find")} <input type="search" value=${asked} onInput=${(event) => setAsked(event.target.value)} /></label>
      <button type="button" aria-pressed=${isTable} onClick=${() => setTable(!isTable)}>${say("asTable")}</button>
    </form>
    ${[...groups].sort(([a], [b]) => inOrder(a, b)).map(([name, some]) => html`<section key=${name} class="group">
      ${by && html`<h2>${name} <span class="quiet">${some.length}</span></h2>`}
      <${isTable ? Lines : nodes.length > CARDS ? Cells : Cards} nodes=${some} name=${name} /></section>`)}
  </section>`;
}

const says = (node) => `${node.name} ${node.node_class} ${node.arch} ${versionOf(node)} ${mood(node)} ${stateName(mood(node))} ${node.seen}
  ${Object.entries(node.labels).map((pair) => pair.join("=")).join(" ")}`.toLowerCase();

function group(node, by) {
  if (!by) return "";
  if (by === "class") return node.node_class;
  if (by === "state") return stateName(mood(node));
  const name = by.slice("label:".length);
  return node.labels[name] || `${say("without")} ${name}`;
}

function Cards({ nodes }) {
  return html`<ul class="cards">${nodes.map((node) => html`<${Card} key=${node.node_uid} node=${node} />`)}</ul>`;
}

function facts(node) {
  const known = [node.node_class, node.state !== "down" && node.temperature_c !== null && degrees(node.temperature_c), node.workloads > 0 && say("works", { n: node.workloads })];
  return known.filter(Boolean);
}

class Card extends Component {
  shouldComponentUpdate(next) { return next.node !== this.props.node; }

  render({ node }) {
    const [tone, symbol] = look(mood(node));
    const isThere = node.state !== "down"; // what it measured last is no news
    const cpu = isThere ? node.cpu_permille : null;
    const memory = isThere && node.memory_total ? 1000 * node.memory_used / node.memory_total : null;
    return html`<li><a class="card" href="#/nodes/${node.node_uid}">
      <strong><span class=${tone} title=${stateName(mood(node))}>${symbol}</span> ${node.name}</strong>
      <span class="quiet">${say("cpu")} ${percent(cpu)}<${Bar} permille=${cpu} /></span>
      <span class="quiet">${say("memory")} ${percent(memory)}<${Bar} permille=${memory} /></span>
      <span class="quiet">${facts(node).join(" · ")}</span>
    </a></li>`;
  }
}

/** One stop of the Tab key for a whole group; the arrow keys go from cell to cell. */
function Cells({ nodes }) {
  const move = (event) => {
    const cells = [...event.currentTarget.querySelectorAll("a")];
    const row = cells.filter((cell) => cell.offsetTop === cells[0].offsetTop).length;
    const step = { ArrowRight: 1, ArrowLeft: -1, ArrowDown: row, ArrowUp: -row }[event.key];
    const next = step && cells[cells.indexOf(document.activeElement) + step];
    if (next) { event.preventDefault(); next.focus(); }
  };
  return html`<ul class="map" onKeyDown=${move}>${nodes.map((node, at) => html`
    <${Cell} key=${node.node_uid} uid=${node.node_uid} told="${node.name}: ${stateName(mood(node))}" state=${mood(node)} first=${at === 0} />`)}</ul>`;
}

/** Drawn anew only when its node is in another state: a thousand of them report their load all the time. */
class Cell extends Component {
  shouldComponentUpdate(next) { return next.told !== this.props.told || next.first !== this.props.first; }

  render({ uid, told, state, first }) {
    const [tone, symbol] = look(state);
    return html`<li><a class="cell ${tone}" href="#/nodes/${uid}" title=${told} aria-label=${told}
      tabindex=${first ? 0 : -1}><span aria-hidden="true">${symbol}</span></a></li>`;
  }
}

const COLUMNS = ["name", "status", "cpu", "memory", "temperature", "disk", "work", "version"];

function Lines({ nodes, name }) {
  const [shown, more] = useSome(nodes, SHOWN_LINES);
  return html`<${Table} name=${name || say("asTable")} columns=${COLUMNS}>
    ${shown.map((node) => html`<${Line} key=${node.node_uid} node=${node} />`)}<//>${more}`;
}

class Line extends Component {
  shouldComponentUpdate(next) { return next.node !== this.props.node; }

  render({ node }) {
    return html`<tr><th scope="row"><a href="#/nodes/${node.node_uid}">${node.name}</a></th>
      ${cell("status", html`<${State} of=${mood(node)} />`)}${cell("cpu", percent(node.cpu_permille))}
      ${cell("memory", `${size(node.memory_used)} / ${size(node.memory_total)}`)}${cell("temperature", degrees(node.temperature_c))}
      ${cell("disk", size(node.disk_free))}${cell("work", node.workloads)}${cell("version", versionOf(node))}</tr>`;
  }
}
