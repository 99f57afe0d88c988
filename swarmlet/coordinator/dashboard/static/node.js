// One node: how it is and why, what it measured, what runs there, and what can be done with it.
import { html, useState } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import {
  Advice, ago, Command, degrees, duration, Facts, Failure, Loading, mood, percent, size, State, Sure, useAnswer, useChange, useClock, useMay,
  versionOf,
} from "./parts.js";
import { History } from "./events.js";
import { Graph, SpanChoice, SPANS } from "./graph.js";
import { Icon } from "./icon.js";
import { Selection } from "./selection.js";
import { App, OVER } from "./work.js";

// Each with what its axis reaches at least: below that, marks at different heights would read alike.
const GRAPHS = [
  ["cpu_permille", "CPU", percent, 100], ["memory_permille", "Memory", percent, 100], ["temperature_c", "Temperature", degrees, 10],
  ["disk_free", "Free disk", size, 100], ["network", "Network", (value) => (value === null ? "–" : `${size(value)}/s`), 100],
];

export function Node({ path: [ref] }) {
  const { rows, failure } = useTopic("node", ref);
  const workloads = useTopic("workloads").rows;
  const at = useClock(5000);
  const may = useMay();
  if (failure) return html`<h1>${ref}</h1><${Failure} why=${failure} />`;
  const node = [...(rows?.values() || [])][0];
  if (!node) return html`<${Loading} />`;
  const { hardware } = node.profile;
  const work = [...(workloads?.values() || [])].filter((one) => one.assignments.some((place) => place.node === node.name && !OVER.includes(place.state)));
  return html`
    <p class="crumbs"><a href="#/nodes">Nodes</a><${Icon} name="chevron-right" /></p><h1>${node.name}</h1>
    <p><${State} of=${mood(node)} /> <span class="quiet">${ago(node.since_ms, at)} · ${node.reason}</span></p>
    ${node.next_step && html`<div class="panel"><${Advice} text=${node.next_step} /></div>`}
    ${may("operator", true) && html`<${Actions} node=${node} isAdmin=${may("admin")} />`}
    <${Measured} key=${node.node_uid} uid=${node.node_uid} />
    <h2>Workloads</h2>
    ${work.length ? html`<ul class="rows">${work.map((one) => html`<li key=${one.workload_id}><${App} of=${one} isWhole /></li>`)}</ul>`
    : html`<p class="quiet">No workloads run on this node</p>`}
    ${may("viewer", true) && html`<${History} key=${node.node_uid} id=${node.node_uid} />`}
    <h2>Details</h2>
    <${Facts} of=${[
    ["Class", html`${node.node_class} <span class="quiet">${node.class_reason}</span>`],
    ["Hardware", [hardware.device_type, hardware.cpu_model, hardware.architecture].filter(Boolean).join(", ")],
    ["Cores", hardware.cpu_cores], ["Memory", size(node.memory_total)],
    ["Container engine", node.profile.container_engine], ["Address", node.seen], ["Version", versionOf(node)],
    ["Labels", Object.entries(node.labels).map((pair) => pair.join("=")).join(", ")],
    ["Resource limits", Object.entries(node.limits).map((pair) => pair.join(" ")).join(", ")],
    ["Permissions", node.capabilities.join(", ")],
    ["Limits enforced by the kernel", Object.entries(node.profile.enforcement).map(([name, how]) => `${name}: ${how}`).join(", ")],
  ]} />
    ${may("operator", true) && html`<h2>Set or remove labels</h2><${Selection} nodes=${[node]} />`}
    ${may("viewer", true) && html`<p class="quiet">Agent logs: <${Command} text="stratoswarm nodes logs ${node.name}" /></p>`}`;
}

/** Changes are made by the commands' own routes; what is refused is told in the coordinator's words. */
function Actions({ node, isAdmin }) {
  const [change, failure] = useChange();
  const [asking, setAsking] = useState(false);
  const path = `/v1/nodes/${node.node_uid}`;
  const isActive = node.availability === "active";
  const be = (availability) => () => change("POST", `${path}/availability`, { availability });
  const remove = async () => { if (await change("DELETE", path)) location.hash = "#/nodes"; };
  return html`<div class="tools">
      <button type="button" onClick=${be(isActive ? "cordoned" : "active")} title=${isActive ? "Place no new workloads here; current ones keep running" : ""}>
        ${isActive ? "Cordon" : "Uncordon"}</button>
      ${isActive && html`<button type="button" onClick=${be("draining")} title="Move all workloads to other nodes">Drain</button>`}
      ${isAdmin && html`<button type="button" class="danger" onClick=${() => setAsking(!asking)} aria-expanded=${asking}>Remove ...</button>`}
    </div>
    ${asking && html`<${Sure} yes="Remove ${node.name}"
      text="${node.name} will be disconnected, and its workloads will move to other nodes. To join again, it needs a new token."
      act=${remove} close=${() => setAsking(false)} />`}
    <${Failure} why=${failure} />`;
}

function Measured({ uid }) {
  const [span, setSpan] = useState("1 hour");
  const [source, seconds] = SPANS[span];
  const [history, failure] = useAnswer(`/v1/nodes/${uid}/history?span=${source}`);
  const first = history ? Math.max(0, history.network.length - Math.ceil(seconds * 1000 / history.step_ms)) : 0;
  const known = history ? GRAPHS.filter(([name]) => history[name].slice(first).some((value) => value !== null)) : [];
  return html`<div class="heading"><h2>Metrics</h2> <${SpanChoice} span=${span} choose=${setSpan} /></div>
    <${Failure} why=${failure} />
    ${history && html`<div class="graphs">${known.map(([name, title, format, least]) => html`<${Graph} key=${name} title=${title}
        from=${history.from_ms + first * history.step_ms} step=${history.step_ms} series=${[{ values: history[name].slice(first) }]}
        format=${format} least=${least} />`)}</div>
      ${known.length === 0 && html`<p>No data yet. A value is recorded every ${duration(history.step_ms / 1000)}.</p>`}`}`;
}
