// One device: how it is and why, what it measured, what runs there, and what can be done with it.
import { html, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { useTopic } from "./wire.js";
import { Advice, ago, Command, degrees, Facts, Failure, Loading, mood, percent, size, State, Sure, useAnswer, useChange, useClock, useMay, versionOf } from "./parts.js";
import { Graph } from "./graph.js";

// Each with what its axis reaches at least: below that, marks at different heights would read alike.
const GRAPHS = [
  ["cpu_permille", "cpu", percent, 100], ["memory_permille", "memory", percent, 100], ["temperature_c", "temperature", degrees, 10],
  ["disk_free", "disk", size, 100], ["network", "network", (value) => (value === null ? "–" : `${size(value)}/s`), 100],
];

// States of replicas that run no more.
const OVER = ["succeeded", "failed", "stopped", "lost"];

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
    <h1>${node.name}</h1>
    <p><${State} of=${mood(node)} /> <span class="quiet">${ago(node.since_ms, at)} · ${node.reason}</span></p>
    ${node.next_step && html`<div class="panel"><${Advice} text=${node.next_step} /></div>`}
    ${may("operator", true) && html`<${Actions} node=${node} isAdmin=${may("admin")} />`}
    <${Measured} key=${node.node_uid} uid=${node.node_uid} />
    <h2>${say("runsHere")}</h2>
    ${work.length ? html`<ul class="plain">${work.map((one) => html`<li key=${one.workload_id}>
      <${State} of=${one.state} /> <a href="#/workloads/${one.workload_id}">${one.name}</a></li>`)}</ul>`
    : html`<p class="quiet">${say("nothing")}</p>`}
    <h2>${say("what")}</h2>
    <${Facts} of=${[
    [say("class"), html`${node.node_class} <span class="quiet">${node.class_reason}</span>`],
    [say("hardware"), [hardware.device_type, hardware.cpu_model, hardware.architecture].filter(Boolean).join(", ")],
    [say("cores"), hardware.cpu_cores], [say("memory"), size(node.memory_total)],
    [say("engine"), node.profile.container_engine], [say("address"), node.seen], [say("version"), versionOf(node)],
    [say("labels"), Object.entries(node.labels).map((pair) => pair.join("=")).join(", ")],
    [say("limits"), Object.entries(node.limits).map((pair) => pair.join(" ")).join(", ")],
    [say("mayGet"), node.capabilities.join(", ")],
    [say("enforced"), Object.entries(node.profile.enforcement).map(([name, how]) => `${name}: ${how}`).join(", ")],
  ]} />
    ${may("viewer", true) && html`<p><${Command} text="stratoswarm nodes logs ${node.name}" /></p>`}`;
}

/** Changes are made by the commands' own routes; what is refused is told in the coordinator's words. */
function Actions({ node, isAdmin }) {
  const [change, failure] = useChange();
  const [asking, setAsking] = useState(false);
  const path = `/v1/nodes/${node.node_uid}`;
  const isActive = node.availability === "active";
  const be = (availability) => () => change("POST", `${path}/availability`, { availability });
  const remove = async () => { if (await change("DELETE", path)) location.hash = "#/"; };
  return html`<div class="tools">
      <button type="button" onClick=${be(isActive ? "cordoned" : "active")} title=${isActive ? say("cordonMeans") : ""}>
        ${say(isActive ? "cordon" : "uncordon")}</button>
      ${isActive && html`<button type="button" onClick=${be("draining")} title=${say("drainMeans")}>${say("drain")}</button>`}
      ${isAdmin && html`<button type="button" class="danger" onClick=${() => setAsking(!asking)} aria-expanded=${asking}>${say("remove")}</button>`}
    </div>
    ${asking && html`<${Sure} text=${say("removeMeans", { name: node.name })} yes=${say("removeNow", { name: node.name })}
      act=${remove} close=${() => setAsking(false)} />`}
    <${Failure} why=${failure} />`;
}

function Measured({ uid }) {
  const [span, setSpan] = useState("hour");
  const [history, failure] = useAnswer(`/v1/nodes/${uid}/history?span=${span}`);
  const choose = (name) => html`<button type="button" aria-pressed=${span === name} onClick=${() => setSpan(name)}>${say(name)}</button>`;
  return html`<div class="tools"><h2>${say("measured")}</h2> <div class="choice">${choose("hour")}${choose("week")}</div></div>
    <${Failure} why=${failure} />
    ${history && html`<div class="graphs">${GRAPHS.filter(([name]) => history[name].some((value) => value !== null)).map(
    ([name, title, format, least]) => html`<${Graph} key=${name} title=${say(title)} from=${history.from_ms} step=${history.step_ms}
        values=${history[name]} format=${format} least=${least} />`)}</div>
      <p class="quiet">${say("sinceStart", { time: new Date(history.begun_ms).toLocaleString() })}</p>`}`;
}
