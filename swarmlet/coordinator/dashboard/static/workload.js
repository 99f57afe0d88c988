// One workload: its replicas, what all of them write, why each is where it is, and what can be done with it.
import { html, useRef, useState } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import {
  Advice, ago, cell, Facts, Failure, few, Loading, percent, size, State, Sure, Table, useAnswer, useChange, useClock, useMay, useSome,
} from "./parts.js";
import { asked } from "./asked.js";
import { Logs } from "./logs.js";
import { Problems } from "./problems.js";
import { Why } from "./why.js";
import { Links, WorkState } from "./work.js";

const SHOWN = 50;
const PHASES = {
  canary: "tried on a few replicas first", rolling: "replicas are exchanged", reverting: "the last good one comes back", paused: "paused",
};
const FINISHED = ["succeeded", "failed", "stopped"];
const OVER = [...FINISHED, "lost"];
// Modes whose number of replicas nobody chooses.
const FIXED = ["daemon", "singleton", "cron"];

export function Workload({ path: [ref] }) {
  const { rows, failure } = useTopic("workload", ref);
  const known = [...(useTopic("problems").rows?.values() || [])];
  const at = useClock(5000);
  const isOperator = useMay()("operator");
  const one = [...(rows?.values() || [])][0];
  if (failure) return html`<h1>${ref}</h1><${Failure} why=${failure} />`;
  if (!one) return html`<${Loading} />`;
  const problems = known.filter(({ workloads }) => workloads.some((part) => part.workload_id === one.workload_id));
  const isExplained = one.state === "scheduled" || problems.some(({ detail, kind }) => detail.includes(one.reason) || kind === "nodes-down");
  const waits = one.state === "pending";
  const why = html`<h2>${waits ? "Why it waits" : "Why it runs there"}</h2><${Why} placement=${one.placement} note=${one.placement_note} />`;
  const devices = one.spec.mode === "daemon" && new Map([...one.assignments].reverse().map((place) => [place.replica, place.node]));
  return html`<div class="heading"><h1>${one.name}</h1><div class="tools"><${Links} of=${one} /></div></div>
    <p><${WorkState} of=${one} /> <span class="quiet">${ago(one.since_ms, at)} ·</span> ${summary(one)}</p>
    <${Problems} list=${problems} isOwn />
    ${one.reason && !isExplained && html`<p class="panel">${one.reason}</p>`}
    ${one.remedy && html`<div class="panel"><${Advice} text=${one.remedy} /></div>`}
    ${one.update && one.update.phase !== "settled" && html`<${Update} of=${one} isOperator=${isOperator} />`}
    ${isOperator && !FINISHED.includes(one.state) && html`<${Actions} of=${one} />`}
    ${waits && why}
    ${one.assignments.length > 0 && html`<h2>Output</h2>
      <${Logs} key=${one.workload_id} id=${one.workload_id} name=${one.name} replicas=${one.wanted} devices=${devices} />
      <h2>Replicas</h2><${Replicas} id=${one.workload_id} list=${one.assignments} at=${at} />`}
    ${!waits && why}
    <h2>Settings</h2><${Facts} of=${asked(one.spec)} />`;
}

/** Returns in a sentence how many replicas run, and where. */
function summary(one) {
  if (one.state === "scheduled" && !one.down) return one.reason;
  const homes = [...new Set(one.assignments.filter((place) => stateOf(place) === "running").map((place) => place.node))];
  const where = homes.length ? ` on ${few(homes, 3)}` : "";
  return `${one.running} of ${one.wanted} replicas run${where}${one.succeeded ? `, ${one.succeeded} succeeded` : ""}`;
}

/** Returns the state of a replica for people: its device and its health check count only while it runs. */
function stateOf(place) {
  if (OVER.includes(place.state)) return place.state;
  if (place.node_state === "down") return "down";
  return place.state === "running" && place.healthy === false ? "ailing" : place.state;
}

function Update({ of: { workload_id: id, update }, isOperator }) {
  const [change, failure] = useChange();
  const button = (action, title) => html`<button type="button"
    onClick=${() => change("POST", `/v1/workloads/${id}/update`, { action })}>${title}</button>`;
  return html`<div class="panel"><label class="progress"><span>Deployment ${update.version}: ${PHASES[update.phase] || update.phase}</span>
      <progress max=${update.wanted} value=${update.updated}></progress> ${update.updated}/${update.wanted}</label>
    ${(update.why || (!update.failed && update.reason)) && html`<p>${update.why || update.reason}</p>`}
    ${isOperator && html`<div class="tools">
      ${update.phase === "paused" ? button("resume", "Resume") : button("pause", "Pause")} ${button("revert", "Go back")}</div>`}
    <${Failure} why=${failure} /></div>`;
}

function Actions({ of: one }) {
  const [replicas, setReplicas] = useState(null);
  const [asking, setAsking] = useState("");
  const [change, failure] = useChange();
  const path = `/v1/workloads/${one.workload_id}`;
  const toggle = (title, kind) => html`<button type="button" class=${kind} aria-expanded=${asking === title}
    onClick=${() => setAsking(asking === title ? "" : title)}>${title} ...</button>`;
  const isSettled = !one.update || one.update.phase === "settled";
  const scale = async (event) => {
    event.preventDefault();
    if (await change("POST", `${path}/scale`, { replicas: Number(replicas) })) setReplicas(null);
  };
  return html`<form class="tools" onSubmit=${scale}>
      ${!FIXED.includes(one.spec.mode) && html`<label>Replicas <input type="number" min="0" max="10000" required
          value=${replicas ?? one.wanted} onInput=${(event) => setReplicas(event.target.value)} /></label>
        <button disabled=${replicas === null || Number(replicas) === one.wanted}>Scale</button>`}
      ${one.spec.mode === "cron" ? html`<button type="button" onClick=${() => change("POST", `${path}/trigger`, {})}>Run now</button>`
    : html`<button type="button" onClick=${() => change("POST", `${path}/restart`, {})}>Restart</button>`}
      ${isSettled && one.version > 1 && toggle("Go back")}${toggle("Stop", "danger")}</form>
    ${asking === "Go back" && html`<${Sure} text="The deployment before this one comes back. Data in volumes stays as it is now."
      yes="Go back" act=${() => change("POST", `${path}/update`, { action: "revert" })} close=${() => setAsking("")} />`}
    ${asking === "Stop" && html`<${Sure} text="All replicas of ${one.name} end." yes="Stop ${one.name}"
      act=${() => change("POST", `${path}/stop`, {})} close=${() => setAsking("")} />`}
    <${Failure} why=${failure} />`;
}

/** Returns the usage of a workload's replicas by their ids; the share of a core needs two measurements. */
function useUsage(id) {
  const [answer] = useAnswer(id && `/v1/workloads/${id}/usage`);
  const last = useRef({ usage: new Map() });
  if (!id) return new Map();
  if (answer && answer !== last.current.answer) {
    const withShare = (one) => {
      const before = last.current.usage.get(one.assignment_id);
      const isLater = before && one.at_s > before.at_s && one.cpu_s >= before.cpu_s;
      return [one.assignment_id, { ...one, permille: isLater ? 1000 * (one.cpu_s - before.cpu_s) / (one.at_s - before.at_s) : null }];
    };
    last.current = { answer, usage: new Map(answer.items.map(withShare)) };
  }
  return last.current.usage;
}

const memoryOf = ({ memory_mb: used, memory_limit_mb: most }) => [used, most].filter(Boolean).map((mb) => size(mb * 1e6)).join(" of ");

/** Replicas that are not well come first, and those that have ended last. */
function Replicas({ id, list, at }) {
  const usage = useUsage(list.filter((place) => place.state === "running").length <= SHOWN && id); // each of their devices is asked
  const used = (place) => (place.state === "running" && usage.get(place.assignment_id)) || {};
  const rank = (place) => (OVER.includes(place.state) ? 2 : stateOf(place) === "running" ? 1 : 0);
  const [shown, more] = useSome([...list].sort((a, b) => rank(a) - rank(b)), SHOWN);
  return html`<${Table} name="Replicas" columns=${["Replica", "Device", "Status", "Since", "Processor", "Memory", "Restarts", "Deployment", "Why"]}>
      ${shown.map((one) => html`<tr key=${one.assignment_id}><th scope="row">${one.replica}</th>
        ${cell("Device", html`<a href="#/nodes/${one.node_uid}">${one.node}</a>`)}${cell("Status", html`<${State} of=${stateOf(one)} />`)}
        ${cell("Since", ago(one.since_ms, at))}${cell("Processor", percent(used(one).permille))}${cell("Memory", memoryOf(used(one)) || "–")}
        ${cell("Restarts", one.restarts)}${cell("Deployment", one.version)}${cell("Why", one.reason, "text")}</tr>`)}<//>
    ${more}`;
}
