// All workloads, problems first.
import { html, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { ago, cell, Failure, Loading, Table, useClock, useMay, useSome } from "./parts.js";
import { Find, found } from "./search.js";
import { line } from "./shell.js";
import { Links, replicasOf, stateOf, WorkState, worstFirst } from "./work.js";

const FINISHED = 200;
const SHOWN = 100;

export function Workloads({ query }) {
  const { rows, failure } = useTopic("workloads");
  const [finished, setFinished] = useState([]);
  const [refused, setRefused] = useState(null);
  const may = useMay();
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
  return html`<div class="heading"><h1>Apps</h1>${may("operator") && html`<a class="button primary" href="#/run">Run an app</a>`}</div>
    <div class="tools filters"><${Find} value=${query.find} example="shop nginx down" />
      <button type="button" onClick=${showFinished}>Show finished ones</button></div>
    <${Failure} why=${refused} />
    ${list.length > 0 ? html`<${List} of=${list} />`
    : html`<p class="quiet">${every.length ? "No app has all of these words" : "Nothing runs yet"}</p>`}`;
}

function List({ of: list }) {
  const at = useClock(5000);
  const [shown, more] = useSome(list, SHOWN);
  return html`<${Table} name="Apps" columns=${["Name", "Status", "Replicas", "Since", "What", "Why", "Address"]}>
      ${shown.map((one) => html`<tr key=${one.workload_id}>
        <th scope="row"><a href="#/workloads/${one.workload_id}">${one.spec.app && !one.name.includes("/") ? `${one.spec.app}/` : ""}${one.name}</a></th>
        ${cell("Status", html`<${WorkState} of=${one} />`)}${cell("Replicas", replicasOf(one))}${cell("Since", ago(one.since_ms, at))}
        ${cell("What", html`<code>${what(one).slice(0, 80)}</code>`, "text")}${cell("Why", one.reason, "text")}
        <td><${Links} of=${one} most=${1} /></td></tr>`)}<//>${more}`;
}

const what = (one) => [one.spec.image, line(one.spec.command)].filter(Boolean).join(" ");
const describe = (one) => `app:${one.spec.app || ""} ${one.name} state:${stateOf(one)} image:${what(one)} ${one.reason}
  ${one.assignments.map((place) => `device:${place.node}`).join(" ")}`;
