// All workloads, problems first.
import { html, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { ago, cell, counted, Failure, few, Loading, Sure, Table, useClock, useMay, useSome, withLocalTimes } from "./parts.js";
import { AppsHeading } from "./apps.js";
import { useEach, useTicks } from "./each.js";
import { Find, found } from "./search.js";
import { line } from "./shell.js";
import { Links, replicasOf, stateOf, wholeName, WorkState, worstFirst } from "./work.js";

const FINISHED = 200;
const SHOWN = 100;

export function Workloads({ query }) {
  const { rows, failure } = useTopic("workloads");
  const [finished, setFinished] = useState([]);
  const [refused, setRefused] = useState(null);
  if (failure) return html`<h1>Apps</h1><${Failure} why=${failure} />`;
  if (!rows) return html`<${Loading} />`;
  const showFinished = async () => {
    try {
      const page = await ask("GET", `/v1/workloads?all=true&view=brief&limit=${FINISHED}`);
      setFinished(page.items);
    } catch (why) { setRefused(why); }
  };
  const every = [...rows.values(), ...finished.filter((one) => !rows.has(one.workload_id))];
  const list = found(every, query.find, describe).sort(worstFirst);
  return html`<${AppsHeading} current="workloads" />
    <div class="tools filters"><${Find} value=${query.find} example="shop nginx down" />
      <button type="button" onClick=${showFinished}>Show finished</button></div>
    <${Failure} why=${refused} />
    ${list.length > 0 ? html`<${List} of=${list} />`
    : html`<p class="quiet">${every.length ? "No workload matches your search" : "No services or tasks are running"}</p>`}`;
}

function List({ of: list }) {
  const [ticked, tick] = useTicks();
  const may = useMay();
  const tickable = list.filter((one) => may("operator", Boolean(one.is_fleet)));
  const chosen = tickable.filter((one) => ticked.has(one.workload_id)); // what a search hides is left alone
  const at = useClock(5000);
  const [shown, more] = useSome(list, SHOWN);
  return html`${tickable.length > 0 && html`<div class="selection"><label><input type="checkbox" checked=${chosen.length === tickable.length}
      onChange=${(event) => tick(tickable.map((one) => one.workload_id), event.target.checked)} /> All ${tickable.length}</label>
      ${chosen.length > 0 && html`<${Ticked} of=${chosen} />`}</div>`}
    <${Table} name="Workloads" columns=${["Name", "Status", "Replicas", "Since", "Image or command", "Reason", "Address"]}>
      ${shown.map((one) => html`<tr key=${one.workload_id}>
        <th scope="row">${tickable.includes(one) && html`<input type="checkbox" aria-label="Select ${one.name}" checked=${ticked.has(one.workload_id)}
          onChange=${(event) => tick([one.workload_id], event.target.checked)} /> `}<a href="#/workloads/${one.workload_id}">${wholeName(one)}</a></th>
        ${cell("Status", html`<${WorkState} of=${one} />`)}${cell("Replicas", `${replicasOf(one)}${one.is_fleet ? " devices" : ""}`)}${cell("Since", ago(one.since_ms, at))}
        ${cell("Image or command", html`<code>${what(one).slice(0, 80)}</code>`, "text")}${cell("Reason", withLocalTimes(one.reason) || null, "text")}
        <td class="actions"><${Links} of=${one} most=${1} /></td></tr>`)}<//>${more}`;
}

function Ticked({ of: list }) {
  const [each, status, failure] = useEach(list, "workload", (one) => `/v1/workloads/${one.workload_id}`);
  const [isAsking, setAsking] = useState(false);
  return html`<div><div class="tools"><strong>${counted(list.length, "workload")}</strong>
      <button type="button" onClick=${() => each("POST", "restart", {})}>Restart</button>
      <button type="button" class="danger" aria-expanded=${isAsking} onClick=${() => setAsking(!isAsking)}>Stop ...</button>${status}</div>
    ${isAsking && html`<${Sure} text="All replicas of ${few(list.map((one) => one.name), 8)} will stop." yes="Stop ${counted(list.length, "workload")}"
      act=${() => each("POST", "stop", {})} close=${() => setAsking(false)} />`}<${Failure} why=${failure} /></div>`;
}

const what = (one) => [one.spec.image, line(one.spec.command)].filter(Boolean).join(" ");
const describe = (one) => `app:${one.spec.app || ""} ${one.name} state:${stateOf(one)} image:${what(one)} ${one.reason}
  ${one.assignments.map((place) => `node:${place.node} device:${place.node}`).join(" ")}`;
