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
import { NodeValues, useValues } from "./node_values.js";
import { NodeFleets, NodeWork } from "./node_work.js";
import { Selection } from "./selection.js";

// Each with what its axis reaches at least: below that, marks at different heights would read alike.
const GRAPHS = [
  ["cpu_permille", "CPU", percent, 100], ["memory_permille", "Memory", percent, 100], ["temperature_c", "Temperature", degrees, 10],
  ["disk_free", "Free disk", size, 100], ["network", "Network", (value) => (value === null ? "–" : `${size(value)}/s`), 100],
];

export function Node({ path: [ref] }) {
  const { rows, failure } = useTopic("node", ref);
  const values = useValues(ref);
  const [removal, setRemoval] = useState(null);
  const at = useClock(5000);
  const may = useMay();
  if (removal) return html`<${Removed} ...${removal} />`;
  if (failure) return html`<h1>${ref}</h1><${Failure} why=${failure} />`;
  const node = [...(rows?.values() || [])][0];
  if (!node) return html`<${Loading} />`;
  const { hardware } = node.profile;
  const isDevice = Object.keys(values?.fleets || {}).length > 0;
  const hasValues = isDevice || Object.keys(values?.variables || {}).length > 0 || values?.secrets.length > 0;
  const removed = ({ shared_secrets: names }) => { if (names) setRemoval({ node: node.name, names }); else location.hash = "#/nodes"; };
  return html`
    <p class="crumbs"><a href="#/nodes">Nodes</a><${Icon} name="chevron-right" /></p><h1>${node.name}</h1>
    <p><${State} of=${mood(node)} /> <span class="quiet">${ago(node.since_ms, at)} · ${node.reason}</span></p>
    <div class="notes">${node.next_step && html`<div class="panel"><${Advice} text=${node.next_step} /></div>`}</div>
    ${may("operator", true) && html`<${Actions} node=${node} isAdmin=${may("admin")} isDevice=${isDevice} removed=${removed} />`}
    <div>${values && html`<${NodeFleets} values=${values} />`}</div>
    <div><${NodeWork} uid=${node.node_uid} /></div>
    <div>${hasValues && html`<${NodeValues} node=${ref} />`}</div>
    <${Measured} key=${node.node_uid} uid=${node.node_uid} />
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

const Removed = ({ node, names }) => html`<h1>${node} is removed</h1>
  <p class="panel">${node} has had these secrets of the cluster: <strong>${names.join(", ")}</strong>. If it was lost or stolen, change them.</p>
  <p class="tools"><a class="button" href="#/storage/secrets">Show secrets</a><a class="button" href="#/nodes">Show nodes</a></p>`;

/** Changes are made by the commands' own routes; what is refused is told in the coordinator's words. */
function Actions({ node, isAdmin, isDevice, removed }) {
  const [change, failure] = useChange();
  const [asking, setAsking] = useState(false);
  const path = `/v1/nodes/${node.node_uid}`;
  const isActive = node.availability === "active";
  const be = (availability) => () => change("POST", `${path}/availability`, { availability });
  const remove = async () => {
    const answer = await change("DELETE", path);
    if (answer) removed(answer);
  };
  return html`<div class="tools">
      <button type="button" onClick=${be(isActive ? "cordoned" : "active")} title=${isActive ? "Place no new workloads here; current ones keep running" : ""}>
        ${isActive ? "Cordon" : "Uncordon"}</button>
      ${isActive && html`<button type="button" onClick=${be("draining")} title=${isDevice ? "Stop its fleets, and move all other workloads to other nodes" : "Move all workloads to other nodes"}>Drain</button>`}
      ${isAdmin && html`<button type="button" class="danger" onClick=${() => setAsking(!asking)} aria-expanded=${asking}>Remove ...</button>`}
    </div>
    ${asking && html`<${Sure} yes="Remove ${node.name}"
      text="${node.name} will be disconnected, and ${isDevice ? "will leave its fleets. Its other" : "its"} workloads will move to other nodes. To join again, it needs a new token."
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
