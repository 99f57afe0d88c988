// All workloads, problems first.
import { html, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { ask, useTopic } from "./wire.js";
import { ago, cell, Failure, inOrder, Loading, State, Table, useClock, useMay, useSome } from "./parts.js";
import { line } from "./shell.js";

const ORDER = ["failed", "pending", "starting", "stopping", "running", "scheduled", "succeeded", "stopped"];
const FINISHED = 200;
const SHOWN = 100;

export function Workloads() {
  const { rows, failure } = useTopic("workloads");
  const [finished, setFinished] = useState([]);
  const [asked, setAsked] = useState("");
  const [refused, setRefused] = useState(null);
  const may = useMay();
  if (failure) return html`<h1>${say("workloads")}</h1><${Failure} why=${failure} />`;
  if (!rows) return html`<${Loading} />`;
  const showFinished = async () => {
    try {
      const page = await ask("GET", `/v1/workloads?all=true&view=brief&limit=${FINISHED}`);
      setFinished(page.items);
    } catch (why) { setRefused(why); }
  };
  const wanted = asked.trim().toLowerCase();
  const list = [...rows.values(), ...finished.filter((one) => !rows.has(one.workload_id))]
    .filter((one) => `${one.name} ${one.state} ${what(one)}`.toLowerCase().includes(wanted))
    .sort((a, b) => ORDER.indexOf(a.state) - ORDER.indexOf(b.state) || inOrder(a.name, b.name));
  return html`<h1>${say("workloads")}</h1>
    <form class="tools" onSubmit=${(event) => event.preventDefault()}>
      <label>${say("find")} <input type="search" value=${asked} onInput=${(event) => setAsked(event.target.value)} /></label>
      <button type="button" onClick=${showFinished}>${say("showFinished")}</button>
      ${may("operator") && html`<a class="button primary" href="#/run">${say("run")}</a>`}</form>
    <${Failure} why=${refused} />
    ${list.length === 0 ? html`<p class="quiet">${say("noWork")}</p>` : html`<${List} of=${list} />`}`;
}

function List({ of: list }) {
  const at = useClock(5000);
  const [shown, more] = useSome(list, SHOWN);
  return html`<${Table} name=${say("workloads")} columns=${["name", "status", "replicas", "since", "what1", "why"]}>
      ${shown.map((one) => html`<tr key=${one.workload_id}>
        <th scope="row"><a href="#/workloads/${one.workload_id}">${one.name}</a></th>${cell("status", html`<${State} of=${one.state} />`)}
        ${cell("replicas", `${one.running + one.succeeded}/${one.wanted}`)}${cell("since", ago(one.since_ms, at))}
        ${cell("what1", html`<code>${what(one)}</code>`, "text")}${cell("why", one.reason, "text")}</tr>`)}<//>${more}`;
}

const what = (one) => [one.spec.image, line(one.spec.command)].filter(Boolean).join(" ").slice(0, 80);
