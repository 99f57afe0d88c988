// One workload: its replicas, what all of them write, why each is where it is, and what can be done with it.
import { html, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { useTopic } from "./wire.js";
import { Advice, ago, cell, Facts, Failure, Loading, State, Sure, Table, useChange, useClock, useMay, useSome } from "./parts.js";
import { asked } from "./asked.js";
import { Logs } from "./logs.js";
import { Why } from "./why.js";

const SHOWN = 50;
const PHASES = ["settled", "canary", "rolling", "reverting", "paused"];
const FINISHED = ["succeeded", "failed", "stopped"];

export function Workload({ path: [ref] }) {
  const { rows, failure } = useTopic("workload", ref);
  const at = useClock(5000);
  const isOperator = useMay()("operator");
  const one = [...(rows?.values() || [])][0];
  if (failure) return html`<h1>${ref}</h1><${Failure} why=${failure} />`;
  if (!one) return html`<${Loading} />`;
  const waits = one.state === "pending";
  const why = html`<h2>${say(waits ? "whyWaits" : "whyThere")}</h2><${Why} placement=${one.placement} note=${one.placement_note} />`;
  return html`<h1>${one.name}</h1>
    <p><${State} of=${one.state} /> <span class="quiet">${ago(one.since_ms, at)} ·${" "}
      ${say("runningOf", { n: one.running, wanted: one.wanted })}${one.succeeded > 0 && `, ${say("succeeded", { n: one.succeeded })}`}</span></p>
    ${one.reached && html`<p>${say("reachedAt")} ${one.reached}</p>`}
    ${one.reason && html`<div class="panel"><strong>${one.reason}</strong>
      ${one.remedy && html`<${Advice} text=${one.remedy} />`}</div>`}
    ${one.update && html`<${Update} of=${one} isOperator=${isOperator} />`}
    ${isOperator && !FINISHED.includes(one.state) && html`<${Actions} of=${one} />`}
    ${waits && why}
    ${one.assignments.length > 0 && html`<h2>${say("output")}</h2><${Logs} key=${one.workload_id} id=${one.workload_id} name=${one.name} replicas=${one.wanted} />`}
    <h2>${say("replicas")}</h2><${Replicas} list=${one.assignments} at=${at} />
    ${!waits && why}
    <h2>${say("asked")}</h2><${Facts} of=${asked(one.spec)} />`;
}

function Update({ of: { workload_id: id, update }, isOperator }) {
  const [change, failure] = useChange();
  const button = (action) => html`<button type="button"
    onClick=${() => change("POST", `/v1/workloads/${id}/update`, { action })}>${say(action)}</button>`;
  return html`<div class="panel"><label>${say("deployment")} ${update.version}: ${PHASES.includes(update.phase) ? say(update.phase) : update.phase}${" "}
      <progress max=${update.wanted} value=${update.updated}></progress> ${update.updated}/${update.wanted}</label>
    ${update.reason && html`<p>${update.failed ? say("failedOne", { n: update.failed }) : `${say("deployment")} ${update.version}`}: ${update.reason}</p>`}
    ${isOperator && update.phase !== "settled" && html`<div class="tools">
      ${button(update.phase === "paused" ? "resume" : "pause")} ${button("revert")}</div>`}
    <p class="quiet">${say("versionMeans")}</p>
    <${Failure} why=${failure} /></div>`;
}

function Actions({ of: one }) {
  const [replicas, setReplicas] = useState(null);
  const [asking, setAsking] = useState(false);
  const [change, failure] = useChange();
  const path = `/v1/workloads/${one.workload_id}`;
  const scale = async (event) => {
    event.preventDefault();
    if (await change("POST", `${path}/scale`, { replicas: Number(replicas) })) setReplicas(null);
  };
  return html`<form class="tools" onSubmit=${scale}>
      <label>${say("replicas")} <input type="number" min="0" max="10000" required value=${replicas ?? one.wanted}
        onInput=${(event) => setReplicas(event.target.value)} /></label>
      <button disabled=${replicas === null || Number(replicas) === one.wanted}>${say("scale")}</button>
      <button type="button" onClick=${() => change("POST", `${path}/restart`, {})}>${say("restart")}</button>
      <button type="button" class="danger" onClick=${() => setAsking(!asking)} aria-expanded=${asking}>${say("stop")}</button></form>
    ${asking && html`<${Sure} text=${say("stopMeans", { name: one.name })} yes=${say("stopNow", { name: one.name })}
      act=${() => change("POST", `${path}/stop`, {})} close=${() => setAsking(false)} />`}
    <${Failure} why=${failure} />`;
}

function Replicas({ list, at }) {
  const [shown, more] = useSome(list, SHOWN);
  if (!list.length) return html`<p class="quiet">${say("nothing")}</p>`;
  return html`<${Table} name=${say("replicas")} columns=${["replica", "device1", "status", "since", "restarts", "deployment", "why"]}>
      ${shown.map((one) => html`<tr key=${one.assignment_id}><th scope="row">${one.replica}</th>
        ${cell("device1", html`<a href="#/nodes/${one.node_uid}">${one.node}</a>`)}
        ${cell("status", html`<${State} of=${one.healthy === false ? "ailing" : one.state} />`)}
        ${cell("since", ago(one.since_ms, at))}${cell("restarts", one.restarts)}${cell("deployment", one.version)}
        ${cell("why", one.reason, "text")}</tr>`)}<//>
    ${more}`;
}
