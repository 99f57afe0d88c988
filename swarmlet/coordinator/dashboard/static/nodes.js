// Every node of the first page: as cards, as the cells of a map, or as a table.
import { Component, html, useEffect, useState } from "./vendor/preact.js";
import { ask, now } from "./wire.js";
import { Bar, cell, degrees, Empty, inOrder, look, mood, percent, size, State, stateName, Table, useMay, useSome, versionOf } from "./parts.js";
import { useTicks } from "./each.js";
import { Icon } from "./icon.js";
import { Find, found, setQuery } from "./search.js";
import { Selection } from "./selection.js";

/** So many nodes have room for a card each; more are cells of a map. */
export const MOST_CARDS = 60;
// So many cards ask for their last hour.
const MOST_LINES = 24;
const SHOWN_LINES = 100;
const HOUR_MS = 3600000;
const GROUPS = { class: (node) => node.node_class, state: (node) => stateName(mood(node)), version: (node) => node.version };

export function NodeList({ nodes: rows, work, problems, query, isPage, children }) {
  const may = useMay();
  const nodes = [...rows.values()].sort((a, b) => inOrder(a.name, b.name));
  const isMap = nodes.length > MOST_CARDS;
  const by = query.by ?? (isMap ? "class" : "");
  const labels = [...new Set(nodes.flatMap((node) => Object.keys(node.labels)))].sort();
  const shown = query.find ? found(nodes, query.find, describer(work, problems)) : nodes;
  const [ticked, setTicks] = useTicks();
  const tick = query.table && may("operator", true) && ((some, isOn) => setTicks(some.map((node) => node.node_uid), isOn));
  const chosen = tick ? shown.filter((node) => ticked.has(node.node_uid)) : []; // what a search hides is left alone
  const groups = new Map();
  for (const node of shown) {
    const name = group(node, by);
    if (!groups.has(name)) groups.set(name, []);
    groups.get(name).push(node);
  }
  return html`<section aria-labelledby="nodes" class=${query.table ? "whole" : ""}>
    <div class="heading"><${isPage ? "h1" : "h2"} id="nodes">Nodes <span class="quiet">${query.find && `${shown.length} of `}${nodes.length}</span><//>
      ${may("admin") && html`<a class="button ${isPage ? "primary" : ""}" href="#/add"><${Icon} name="plus" />Add a node</a>`}</div>
    ${nodes.length === 0 && html`<${Empty} icon="server" title="No nodes yet">Add a node to run apps on it.<//>`}
    <div class="tools filters" hidden=${nodes.length === 0 || !(isPage || isMap || query.find || query.table)}><${Find} value=${query.find} example="city=berlin hot" />
      <label>Group by <select value=${by} onChange=${(event) => setQuery({ by: event.target.value })}>
        <option value="">nothing</option>${Object.keys(GROUPS).map((name) => html`<option value=${name}>${name}</option>`)}
        ${labels.map((name) => html`<option value="label:${name}">${name}</option>`)}</select></label>
      <button type="button" aria-pressed=${Boolean(query.table)} onClick=${() => setQuery({ table: query.table ? null : 1 })}>
        Table view</button></div>
    ${shown.length === 0 && nodes.length > 0 && html`<p class="quiet">No node matches your search</p>`}
    ${tick && shown.length > 0 && html`<div class="selection"><label><input type="checkbox" checked=${chosen.length === shown.length}
      onChange=${(event) => tick(shown, event.target.checked)} /> All ${shown.length}</label>
      ${chosen.length > 0 && html`<div><${Selection} nodes=${chosen} isMany /></div>`}</div>`}
    <div class=${isMap && !query.table ? "groups" : ""}>
      ${[...groups].sort(([a], [b]) => inOrder(a, b)).map(([name, some]) => html`<div key=${name}>
        ${by && html`<${isPage ? "h2" : "h3"} class="group">${name} <span class="quiet">${some.length}</span><//>`}
        <${query.table ? Lines : isMap ? Cells : Cards} nodes=${some} name=${name} ticked=${ticked} tick=${tick}
          hasLines=${nodes.length <= MOST_LINES} /></div>`)}</div>
    ${children}</section>`;
}

/** Returns what gives the text in which a node is searched: its facts, ailments, work and problems. */
function describer(work, problems) {
  const more = new Map();
  const add = (name, text) => more.set(name, `${more.get(name) || ""} ${text}`);
  for (const one of work) {
    const homes = new Set(one.assignments.filter((place) => ["preparing", "running"].includes(place.state)).map((place) => place.node));
    homes.forEach((name) => add(name, `app:${one.spec.app || ""} workload:${one.name} image:${one.spec.image || ""}`));
  }
  problems.forEach((one) => one.nodes.forEach(({ name }) => add(name, `problem:${one.problem_id}`)));
  return (node) => `${node.name} class:${node.node_class} ${node.arch} version:${versionOf(node)} state:${mood(node)}
    ${stateName(mood(node))} ${node.seen} ${node.ailments.join(" ")} ${more.get(node.name) || ""}
    ${Object.entries(node.labels).map((pair) => pair.join("=")).join(" ")}`;
}

function group(node, by) {
  if (!by.startsWith("label:")) return Object.hasOwn(GROUPS, by) ? GROUPS[by](node) : "";
  const name = by.slice("label:".length);
  return Object.hasOwn(node.labels, name) ? node.labels[name] : `without ${name}`;
}

function Cards({ nodes, hasLines }) {
  return html`<ul class="cards">${nodes.map((node) => html`<${Card} key=${node.node_uid} node=${node} hasLine=${hasLines} />`)}</ul>`;
}

function facts(node) {
  if (mood(node) !== "ready") return node.ailments.length && node.state === "ready" ? node.ailments : [stateName(mood(node))];
  return [node.node_class.toLowerCase(), node.temperature_c !== null && degrees(node.temperature_c), node.workloads > 0 && `${node.workloads} workload${node.workloads === 1 ? "" : "s"}`];
}

/** The CPU load of up to an hour: asked for once, and continued with what the card is told. */
function LoadLine({ uid, permille }) {
  const [points, setPoints] = useState([]);
  useEffect(() => {
    const take = ({ from_ms: from, step_ms: step, cpu_permille: values }) => setPoints(values.map((value, at) => [from + at * step, value]));
    ask("GET", `/v1/nodes/${uid}/history`).then(take, () => {});
  }, []);
  const at = now();
  if (!points.length || at - points.at(-1)[0] > 10000) points.push([at, permille]);
  while (at - points[0][0] > HOUR_MS) points.shift();
  const first = points.find(([, value]) => value !== null)?.[0] ?? at;
  const span = Math.max(points.at(-1)[0] - first, 1);
  const runs = [[]]; // of points without a gap between them
  for (const [ms, value] of points) {
    if (value === null) runs.push([]);
    else runs.at(-1).push([(1000 * (ms - first) / span).toFixed(1), -value]);
  }
  const path = (close) => runs.filter((run) => run.length > 1).map((run) => `M${run.join("L")}${close(run)}`).join("");
  return html`<svg class="load" viewBox="0 -1050 1000 1075" preserveAspectRatio="none" aria-hidden="true">
    <path class="area" d=${path(([[x]]) => `V0H${x}`)} /><path d=${path(() => "")} /></svg>`;
}

class Card extends Component {
  shouldComponentUpdate(next) { return next.node !== this.props.node; }

  render({ node, hasLine }) {
    const [tone, icon] = look(mood(node));
    const isThere = node.state !== "down"; // what it measured last is no news
    const cpu = isThere ? node.cpu_permille : null;
    const memory = isThere && node.memory_total ? 1000 * node.memory_used / node.memory_total : null;
    return html`<li><a class="card" href="#/nodes/${node.node_uid}">
      <strong><span class=${tone} title=${stateName(mood(node))}><${Icon} name=${icon} /></span> ${node.name}</strong>
      <span class="quiet">CPU ${percent(cpu)}
        ${hasLine ? html`<${LoadLine} uid=${node.node_uid} permille=${cpu} />` : html`<${Bar} permille=${cpu} />`}</span>
      <span class="quiet">Memory ${percent(memory)}<${Bar} permille=${memory} warns /></span>
      <span class="quiet">${facts(node).filter(Boolean).join(" · ")}</span>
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
    const [tone, icon] = look(state);
    return html`<li><a class="cell ${tone}" href="#/nodes/${uid}" title=${told} aria-label=${told}
      tabindex=${first ? 0 : -1}><${Icon} name=${icon} /></a></li>`;
  }
}

const COLUMNS = ["Name", "Status", "CPU", "Memory", "Temperature", "Free disk", "Workloads", "Version"];

function Lines({ nodes, name, ticked, tick }) {
  const [shown, more] = useSome(nodes, SHOWN_LINES);
  return html`<${Table} name=${name || "All nodes"} columns=${COLUMNS}>
    ${shown.map((node) => html`<${Line} key=${node.node_uid} node=${node} isTicked=${ticked.has(node.node_uid)} tick=${tick} />`)}<//>${more}`;
}

class Line extends Component {
  shouldComponentUpdate({ node, isTicked, tick }) {
    return node !== this.props.node || isTicked !== this.props.isTicked || !tick !== !this.props.tick;
  }

  render({ node, isTicked, tick }) {
    const last = node.state === "down" ? {} : node; // what it measured last is no news
    return html`<tr><th scope="row">${tick && html`<input type="checkbox" aria-label="Select ${node.name}" checked=${isTicked}
      onChange=${(event) => tick([node], event.target.checked)} /> `}<a href="#/nodes/${node.node_uid}">${node.name}</a></th>
      ${cell("Status", html`<${State} of=${mood(node)} />`)}${cell("CPU", percent(last.cpu_permille))}
      ${cell("Memory", `${size(last.memory_used)} / ${size(node.memory_total)}`)}${cell("Temperature", degrees(last.temperature_c))}
      ${cell("Free disk", size(last.disk_free))}${cell("Workloads", node.workloads)}${cell("Version", versionOf(node))}</tr>`;
  }
}
