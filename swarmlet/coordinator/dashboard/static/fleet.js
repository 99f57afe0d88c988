// The first page: the problems, then the applications beside the devices.
import { html } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { counted, Failure, inOrder, Loading, useCluster, useMay, useSome } from "./parts.js";
import { Devices, MOST_CARDS } from "./devices.js";
import { Problems } from "./problems.js";
import { App, worstFirst } from "./work.js";

const SHOWN_APPS = 30;

export function Fleet({ query }) {
  const cluster = useCluster();
  const count = Object.values(cluster?.nodes || {}).reduce((sum, n) => sum + n, 0);
  // The map shows states alone, and the loads of many devices change all the time.
  const nodes = useTopic(cluster && (count > MOST_CARDS && !query.table ? "node-states" : "nodes"));
  const workloads = useTopic("workloads");
  const problems = useTopic("problems");
  const asking = [...(useTopic("pairings").rows?.values() || [])].filter((one) => one.state === "pending");
  const failure = nodes.failure || workloads.failure;
  if (failure) return html`<h1>Fleet</h1><${Failure} why=${failure} />`;
  if (!nodes.rows || !workloads.rows || !(problems.rows || problems.failure)) return html`<${Loading} />`;
  const known = [...(problems.rows?.values() || [])];
  const open = known.filter((one) => !one.dismissed_by).length;
  const work = [...workloads.rows.values()];
  const title = problems.failure ? "Fleet" : open ? counted(open, "problem") : nodes.rows.size ? "No problems" : "Welcome";
  return html`
    <h1 aria-live="polite">${title}</h1>
    <${Failure} why=${problems.failure} />
    ${asking.length > 0 && html`<p class="panel notice"><a href="#/waiting">
      ${counted(asking.length, "device is", "devices are")} waiting for approval</a></p>`}
    <${Problems} list=${known} />
    ${work.length === 0 && html`<${FirstSteps} hasDevices=${nodes.rows.size > 0} />`}
    <div class="columns">
      ${work.length > 0 && html`<${Apps} work=${work} />`}
      ${nodes.rows.size > 0 && html`<${Devices} nodes=${nodes.rows} work=${work} problems=${known} query=${query} />`}
    </div>`;
}

function FirstSteps({ hasDevices }) {
  const may = useMay();
  const step = (href, title, text, isNext) => html`<li><a class="card ${isNext ? "next-step" : ""}" href=${href}>
    <strong>${title}</strong><span class="quiet">${text}</span></a></li>`;
  if (!may("operator")) return html`<p class="quiet">No apps yet</p>`;
  return html`<ul class="cards first-steps">
    ${may("admin") && step("#/add", "Add a device", "A server, a laptop or a Raspberry Pi joins with one command", !hasDevices)}
    ${step("#/run", "Run an app", "A container image, a Compose file or a command", hasDevices)}
    ${may("admin") && step("#/people", "Add a user", "A colleague, a phone or a wall display")}</ul>`;
}

/** Workloads by application; one without any stands for itself. */
function Apps({ work }) {
  const may = useMay();
  const apps = new Map();
  for (const one of [...work].sort(worstFirst)) {
    const key = one.spec.app || one.workload_id;
    apps.set(key, [...(apps.get(key) || []), one]);
  }
  const [shown, more] = useSome([...apps], SHOWN_APPS);
  return html`<section aria-labelledby="apps">
    <div class="heading"><h2 id="apps">Apps <span class="quiet">${apps.size}</span></h2>
      ${may("operator") && html`<a class="button" href="#/run">Run an app</a>`}</div>
    <ul class="rows">${shown.map(([key, parts]) => html`<li key=${key}>
      ${parts[0].spec.app && html`<h3>${parts[0].spec.app}</h3>`}
      ${parts.sort((a, b) => inOrder(a.name, b.name)).map((one) => html`<${App} key=${one.workload_id} of=${one} />`)}</li>`)}</ul>
    ${more}</section>`;
}
