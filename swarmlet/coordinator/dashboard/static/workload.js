// One workload: its replicas, what all of them write, why each is where it is, and what can be done with it.
import { html, useContext, useState } from "./vendor/preact.js";
import { isRelayed, useTopic } from "./wire.js";
import {
  Advice, ago, cell, counted, Facts, Failure, few, Loading, Me, NoExec, percent, size, State, Sure, Table, useChange, useClock, useMay, useSome,
  withLocalTimes,
} from "./parts.js";
import { Usage } from "./app_overview.js";
import { asked } from "./asked.js";
import { History } from "./events.js";
import { pageOfDevice } from "./fleets.js";
import { Icon } from "./icon.js";
import { Logs, VersionLogs } from "./logs.js";
import { Problems } from "./problems.js";
import { useUsage } from "./usage.js";
import { Versions } from "./versions.js";
import { Why } from "./why.js";
import { Links, modeOf, OVER, replicaState, shownReplica, wantedOf, WorkState } from "./work.js";

const SHOWN = 50;
const PHASES = {
  canary: "testing on a few replicas first", rolling: "replacing replicas", reverting: "rolling back to the last good version", paused: "paused",
};
const FINISHED = ["succeeded", "failed", "stopped"];
// Modes whose number of replicas nobody chooses.
const FIXED = ["daemon", "singleton", "cron"];

export function Workload({ path: [ref] }) {
  const { rows, failure } = useTopic("workload", ref);
  const known = [...(useTopic("problems").rows?.values() || [])];
  const at = useClock(5000);
  const may = useMay();
  const one = [...(rows?.values() || [])][0];
  const isOperator = may("operator", Boolean(one?.is_fleet));
  if (failure) return html`<h1>${ref}</h1><${Failure} why=${failure} />`;
  if (!one) return html`<${Loading} />`;
  const problems = known.filter(({ workloads }) => workloads.some((part) => part.workload_id === one.workload_id));
  const isExplained = one.state === "scheduled" || problems.some(({ detail, kind }) => detail.includes(one.reason) || kind === "nodes-down");
  const waits = one.state === "pending";
  // A fleet has one history and one rollout for all its services, and no choice of nodes.
  const fleetPage = one.device ? pageOfDevice(one.spec.app, one.device) : one.is_fleet && `#/apps/${encodeURIComponent(one.spec.app)}`;
  const why = !fleetPage && html`<h2>${waits ? "Why it is pending" : "Placement"}</h2><${Why} placement=${one.placement} note=${one.placement_note} />`;
  const nodes = one.spec.mode === "daemon" && new Map([...one.assignments].reverse().map((place) => [place.replica, place.node]));
  const isOver = FINISHED.includes(one.state);
  const hasFailed = one.update?.failed && (one.device || problems.some(({ kind, dismissed_by: who }) => kind === "update-failed" && !who));
  // Each part that comes and goes has an element of its own: Preact may lose the order of loose ones.
  const app = one.spec.app || (modeOf(one) !== "batch" && one.workload_id);
  return html`<p class="crumbs"><a href="#/apps">Apps</a><${Icon} name="chevron-right" />
      ${app && html`<a href="#/apps/${encodeURIComponent(app)}">${one.spec.app || one.name}</a><${Icon} name="chevron-right" />`}
      ${one.device && html`<a href=${fleetPage}>${one.device}</a><${Icon} name="chevron-right" />`}</p>
    <div class="heading"><h1>${one.name}</h1>
      <div class="tools"><${Links} of=${one} /></div></div>
    <p><${WorkState} of=${one} /> <span class="quiet">${ago(one.since_ms, at)} ·</span> ${summary(one)}</p>
    <div><${Problems} list=${problems} isOwn /></div>
    <div class="notes">${one.reason && !isExplained && html`<p class="panel">${withLocalTimes(one.reason)}</p>`}
      ${one.remedy && html`<div class="panel"><${Advice} text=${one.remedy} /></div>`}
      ${one.is_fleet && html`<p class="panel">Each device has its own logs, shell and usage. <a href=${fleetPage}>Choose a device</a></p>`}
      ${!fleetPage && one.update && one.update.phase !== "settled" && html`<${Update} of=${one} isOperator=${isOperator} />`}</div>
    <div>${isOperator && !(isOver && fleetPage) && html`<${isOver ? Again : Actions} of=${one} />`}</div>
    <div>${waits && why}</div>
    <div>${hasFailed && html`<h2>Failed update</h2><${VersionLogs} key=${`${one.update.failed} ${one.update.phase}`} id=${one.workload_id} version=${one.update.failed} />`}</div>
    <div>${one.assignments.length > 0 && html`<h2>Logs</h2>
      <div><${Logs} key=${one.workload_id} name=${one.name} sources=${[{ id: one.workload_id, replicas: one.wanted, nodes }]} /></div>
      <h2>Replicas</h2><div><${Replicas} id=${one.workload_id} list=${one.assignments.map((place) => shownReplica(one, place))} at=${at} hasShell=${isOperator} /></div>`}</div>
    <div>${modeOf(one) !== "batch" && !one.is_fleet && html`<${Usage} of=${[one]} />`}</div>
    <div>${!fleetPage && html`<${Versions} of=${one} mayChange=${isOperator && !isOver} />`}</div>
    <div>${may("viewer", true) && html`<${History} key=${one.workload_id} id=${one.workload_id} />`}</div>
    <div>${!waits && why}</div>
    <h2>Settings</h2><${Facts} of=${asked(one.spec, one.device && one.name)} />`;
}

/** Returns in a sentence how many replicas run, and where. */
function summary(one) {
  if (one.is_fleet) return `${one.succeeded ? "done" : "runs"} on ${one.running + one.succeeded} of ${counted(one.wanted, "device")}`;
  if (one.state === "scheduled" && !one.down) return withLocalTimes(one.reason);
  const homes = [...new Set(one.assignments.filter((place) => replicaState(place) === "running").map((place) => place.node))];
  const where = homes.length ? ` on ${few(homes, 3)}` : "";
  return `${one.running} of ${wantedOf(one)} replicas running${where}${one.succeeded ? `, ${one.succeeded} succeeded` : ""}`;
}

function Update({ of: { workload_id: id, update }, isOperator }) {
  const [change, failure] = useChange();
  const button = (action, title) => html`<button type="button"
    onClick=${() => change("POST", `/v1/workloads/${id}/update`, { action })}>${title}</button>`;
  return html`<div class="panel"><label class="progress"><span>Version ${update.version}: ${PHASES[update.phase] || update.phase}</span>
      <progress max=${update.wanted} value=${update.updated}></progress> ${update.updated}/${update.wanted}</label>
    ${(update.why || (!update.failed && update.reason)) && html`<p>${update.why || update.reason}</p>`}
    ${isOperator && html`<div class="tools">
      ${update.phase === "paused" ? button("resume", "Resume") : button("pause", "Pause")} ${button("revert", "Roll back")}</div>`}
    <${Failure} why=${failure} /></div>`;
}

function Actions({ of: one }) {
  const [replicas, setReplicas] = useState(null);
  const [asking, setAsking] = useState("");
  const [change, failure] = useChange();
  const path = `/v1/workloads/${one.workload_id}`;
  const toggle = (title, kind) => html`<button type="button" class=${kind} aria-expanded=${asking === title}
    onClick=${() => setAsking(asking === title ? "" : title)}>${title} ...</button>`;
  const restart = () => change("POST", `${path}/restart`, {});
  const where = one.is_fleet ? ` on ${counted(one.wanted, "device")}` : "";
  const scale = async (event) => {
    event.preventDefault();
    if (await change("POST", `${path}/scale`, { replicas: Number(replicas) })) setReplicas(null);
  };
  return html`<form class="tools" onSubmit=${scale}>
      ${!FIXED.includes(one.spec.mode) && !one.is_fleet && !one.device && html`<label>Replicas <input type="number" min="0" max="10000" required
          value=${replicas ?? one.wanted} onInput=${(event) => setReplicas(event.target.value)} /></label>
        <button disabled=${replicas === null || Number(replicas) === one.wanted}>Scale</button>`}
      ${one.spec.mode === "cron" ? !one.is_fleet && html`<button type="button" onClick=${() => change("POST", `${path}/trigger`, {})}>Run now</button>`
    : one.is_fleet ? toggle("Restart") : html`<button type="button" onClick=${restart}>Restart</button>`}
      ${!one.device && html`<a class="button" href=${one.spec.app ? `#/apps/${encodeURIComponent(one.spec.app)}/file` : `#/run/file?edit=${one.workload_id}`}>Edit</a>`}
      ${one.running > 0 && !one.is_fleet && html`<a class="button" href="#/shell/${one.workload_id}">Shell</a>${isRelayed() && toggle("Port forward")}`}
      ${toggle("Stop", "danger")}</form>
    ${asking === "Port forward" && html`<${Forward} of=${one} />`}
    ${asking === "Restart" && html`<${Sure} text="${one.name} will restart${where}." yes="Restart ${one.name}" act=${restart} close=${() => setAsking("")} />`}
    ${asking === "Stop" && html`<${Sure} text="All replicas of ${one.name} will stop${where}." yes="Stop ${one.name}"
      act=${() => change("POST", `${path}/stop`, {})} close=${() => setAsking("")} />`}
    <${Failure} why=${failure} />`;
}

/** A task runs again as it was; anything else comes back by its file. */
function Again({ of: one }) {
  const [change, failure] = useChange();
  const file = `#/run/file?edit=${one.workload_id}`;
  const run = async () => {
    const made = await change("POST", `/v1/workloads/${one.workload_id}/trigger`, {});
    if (made) location.hash = `#/workloads/${made.workload_id}`;
  };
  return html`<div class="tools">${modeOf(one) === "batch"
    ? html`<button type="button" onClick=${run}>Run again</button><a class="button" href=${file}>Edit</a>`
    : html`<a class="button" href=${file}>Run again ...</a>`}</div><${Failure} why=${failure} />`;
}

/** Lets `stratoswarm ui` forward a port of its machine, as `port-forward` does. */
function Forward({ of: one }) {
  const [url, setUrl] = useState("");
  const [change, failure] = useChange();
  if (!useContext(Me).exec) return html`<${NoExec} />`;
  const open = async (event) => {
    event.preventDefault();
    const port = Number(event.target.elements.port.value) || undefined;
    setUrl((await change("POST", "/forward", { workload: one.workload_id, port }))?.url || "");
  };
  return html`<form class="panel steps" onSubmit=${open}>
    <p>Forward an unpublished port to the machine that runs <code>stratoswarm ui</code>, until that command exits.</p>
    <div class="tools"><label>Port of the service <input name="port" type="number" min="1" max="65535" required=${one.spec.kind === "container"}
        defaultValue=${one.spec.port || one.spec.ports?.[0]?.port || ""} onInput=${() => setUrl("")} /></label></div>
    ${url ? html`<a class="button open" href=${url} target="_blank" rel="noopener noreferrer">Open ${url.slice("http://".length)}<${Icon} name="external-link" /></a>`
    : html`<button class="primary">Forward port</button>`}<${Failure} why=${failure} /></form>`;
}

const memoryOf = ({ memory_mb: used, memory_limit_mb: most }) => [used, most].filter(Boolean).map((mb) => size(mb * 1e6)).join(" of ");

/** Replicas that are not well come first, and those that were stopped are folded. */
function Replicas({ id, list, at, hasShell }) {
  const usage = useUsage(list.filter((place) => place.state === "running").length <= SHOWN && id); // each of their nodes is asked
  const used = (place) => (place.state === "running" && usage.get(place.assignment_id)) || {};
  const rank = (place) => (OVER.includes(place.state) ? 2 : replicaState(place) === "running" ? 1 : 0);
  const [isWhole, setWhole] = useState(false);
  const isPast = (place) => ["stopped", "lost"].includes(place.state);
  const past = list.every(isPast) ? 0 : list.filter(isPast).length;
  const [shown, more] = useSome(list.filter((place) => isWhole || !past || !isPast(place)).sort((a, b) => rank(a) - rank(b)), SHOWN);
  return html`<${Table} name="Replicas" columns=${["Replica", "Node", "Status", "Since", "CPU", "Memory", "Restarts", "Version", "Reason", ...(hasShell ? ["Action"] : [])]}>
      ${shown.map((one) => html`<tr key=${one.assignment_id}><th scope="row">${one.replica}</th>
        ${cell("Node", html`<a href="#/nodes/${one.node_uid}">${one.node}</a>`)}${cell("Status", html`<${State} of=${replicaState(one)} />`)}
        ${cell("Since", ago(one.since_ms, at))}${cell("CPU", percent(used(one).permille))}${cell("Memory", memoryOf(used(one)) || "–")}
        ${cell("Restarts", one.restarts)}${cell("Version", one.version)}${cell("Reason", withLocalTimes(one.reason) || null, "text")}
        ${hasShell && html`<td class="actions">${replicaState(one) !== "down" && one.state === "running" && html`<a class="button"
          href="#/shell/${id}?replica=${one.replica}" aria-label="Shell in replica ${one.replica}">Shell</a>`}</td>`}</tr>`)}<//>
    ${more || (past > 0 && !isWhole && html`<p><button type="button" onClick=${() => setWhole(true)}>Show ${past} stopped</button></p>`)}`;
}
