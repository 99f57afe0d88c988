// @ts-check
// What one node runs: its fleets, and its own replicas with the image and the state that each has there.
import { html } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { cell, Failure, inOrder, shortImage, State, Table, useClock, useSome, withLocalTimes } from "./parts.js";
import { describeDevice } from "./fleet_overview.js";
import { pageOfDevice } from "./fleets.js";
import { Links, replicaState, shownReplica } from "./work.js";

const SHOWN = 50;

/** @param {{ values: Values }} props */
export function NodeFleets({ values: { node, fleets } }) {
  const at = useClock(10000);
  return Object.keys(fleets).length > 0 && html`<h2>Fleets</h2><${Table} name="Fleets" columns=${["Fleet", "Status", "Revision", "Details"]}>
    ${Object.entries(fleets).map(([app, one]) => html`<tr key=${app}><th scope="row"><a href=${pageOfDevice(app, node)}><strong>${app}</strong></a></th>
      ${cell("Status", html`<${State} of=${one.state} />`)}${cell("Revision", one.revision || "–")}${cell("", describeDevice(one, at) || null, "text")}</tr>`)}<//>`;
}

/** Replicas that are alike share a row. @param {{ uid: string }} props */
export function NodeWork({ uid }) {
  const { rows, failure } = useTopic("replicas", uid);
  const workloads = useTopic("workloads").rows;
  /** @type {Map<string, { one: NodeReplica, state: string, count: number }>} */
  const groups = new Map();
  for (const one of rows?.values() || []) {
    const state = replicaState(shownReplica({ spec: one }, one.replica));
    const key = `${one.name} ${one.workload_id} ${one.replica.version} ${state}`;
    groups.set(key, { one, state, count: (groups.get(key)?.count || 0) + 1 });
  }
  const [shown, more] = useSome([...groups].sort(([a], [b]) => inOrder(a, b)), SHOWN);
  /** @param {[string, { one: NodeReplica, state: string, count: number }]} group */
  const row = ([key, { one, state, count }]) => html`<tr key=${key}><th scope="row"><a href="#/workloads/${one.workload_id}"><strong>${one.name}</strong></a></th>
    ${cell("Status", html`<${State} of=${state} />`)}${cell("Replicas", count)}${cell("Image", one.image && html`<code>${shortImage(one.image)}</code>`, "text")}
    ${cell("", withLocalTimes(one.replica.reason) || null, "text")}
    <td class="actions">${workloads?.has(one.workload_id) && html`<${Links} of=${workloads.get(one.workload_id)} most=${1} />`}</td></tr>`;
  return html`<h2>Workloads</h2><div><${Failure} why=${failure} />
    ${rows && (shown.length ? html`<${Table} name="Workloads" columns=${["Workload", "Status", "Replicas", "Image", "Details", "Action"]}>${shown.map(row)}<//>${more}`
    : html`<p class="quiet">No workloads run on this node</p>`)}</div>`;
}
