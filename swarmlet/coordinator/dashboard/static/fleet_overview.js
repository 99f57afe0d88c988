// @ts-check
// The first tab of a fleet: its rollout, its devices, its services and its settings.
import { html } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { ago, cell, duration, Facts, Failure, inOrder, Loading, State, stateName, Table, useClock, useSome, withLocalTimes } from "./parts.js";
import { ownName } from "./apps.js";
import { DeviceCounts, FleetRollout } from "./fleet_rollout.js";
import { DEVICE_STATES, pageOfDevice } from "./fleets.js";
import { Icon } from "./icon.js";
import { Find, found, setQuery } from "./search.js";
import { replicasOf, WorkState } from "./work.js";

const SHOWN = 25;

/** @param {{ app: App & { fleet: Fleet }, query: Record<string, string> }} props */
export function FleetOverview({ app, query }) {
  const { where = [], variables = [], update = {} } = app.fleet.settings;
  return html`<${FleetRollout} fleet=${app.fleet} /><${Devices} fleet=${app.fleet} query=${query} />
    <h2>Services</h2>
    <${Table} name="Services" columns=${["Service", "Status", "Devices", "Newest image"]}>${app.workloads.map((one) => html`<tr key=${one.workload_id}>
      <th scope="row"><a href="#/workloads/${one.workload_id}"><strong>${ownName(one)}</strong></a></th>
      ${cell("Status", html`<${WorkState} of=${one} />`)}${cell("Devices", replicasOf(one))}
      ${cell("Image", html`<code>${one.spec.image?.split("@")[0]}</code>`, "text")}</tr>`)}<//>
    <h2>Settings</h2>
    <${Facts} of=${[
    ["Runs on", where.length ? html`nodes with <code>${where.join(", ")}</code>` : "all nodes"], ["Device variables", variables.join(", ")],
    ["Update window", update.window && `${update.window}, in each device's time zone`],
    ["Healthy for", duration(update.healthy_for_s ?? 10)], ["Deadline", duration(update.deadline_s ?? 600)],
    ["Failures allowed", `${update.max_failures || "10%"}; above that, the rollout ${update.on_failure === "pause" ? "pauses" : "is rolled back"}`],
  ]} />`;
}

/** Returns what there is to say about a device, beside its state. @param {Device} device @param {number} at */
export function describeDevice({ state, detail, pin, offline_ms: offlineMs }, at) {
  const parts = [offlineMs && `offline for ${ago(offlineMs, at)}`, withLocalTimes(detail), pin && state !== "pinned" && `pinned to revision ${pin}`];
  return parts.filter(Boolean).join("; ");
}

/** The devices that need help come first. @param {{ fleet: Fleet, query: Record<string, string> }} props */
function Devices({ fleet, query: { state, revision, find } }) {
  const { rows, failure } = useTopic("devices", fleet.app);
  const at = useClock(10000);
  /** @type {Device[]} */
  const chosen = [...(rows?.values() || [])].filter((one) => (!state || one.state === state) && (!revision || one.revision === Number(revision)));
  /** @type {Device[]} */
  const list = found(chosen, find, (/** @type {Device} */ one) => `${one.node} ${stateName(one.state)} ${describeDevice(one, at)}`);
  list.sort((a, b) => DEVICE_STATES.indexOf(a.state) - DEVICE_STATES.indexOf(b.state) || inOrder(a.node, b.node));
  const [shown, more] = useSome(list, SHOWN);
  /** @param {Device} one */
  const row = (one) => html`<tr key=${one.node_uid}><th scope="row"><a href=${pageOfDevice(fleet.app, one.node)}><strong>${one.node}</strong></a></th>
    ${cell("Status", html`<${State} of=${one.state} />`)}${cell("Revision", one.revision || "–")}${cell("", describeDevice(one, at) || null, "text")}
    <td class="actions">${one.revision > 0 && html`<a class="button" href=${pageOfDevice(fleet.app, one.node, "logs")} aria-label="Logs of ${one.node}">
      <${Icon} name="scroll-text" />Logs</a>`}</td></tr>`;
  return html`<section class="devices" aria-labelledby="devices">
    <div class="heading"><h2 id="devices">Devices <span class="quiet">${rows && list.length < rows.size && `${list.length} of `}${fleet.total}</span></h2>
      <${DeviceCounts} fleet=${fleet} chosen=${state} /></div>
    <div class="tools filters" hidden=${fleet.total <= SHOWN && !(state || revision || find)}><${Find} value=${find} example="shop12" />
      ${(state || revision) && html`<span>${[state && stateName(state), revision && `revision ${revision}`].filter(Boolean).join(", ")} only</span>
        <button type="button" onClick=${() => setQuery({ state: null, revision: null })}>Show all</button>`}</div>
    <div>${failure ? html`<${Failure} why=${failure} />` : !rows ? html`<${Loading} />`
    : list.length ? html`<${Table} name="Devices of ${fleet.app}" columns=${["Device", "Status", "Revision", "Details", "Action"]}>${shown.map(row)}<//>${more}`
    : html`<p class="quiet">${rows.size ? "No device matches your search" : "This fleet has no devices"}</p>`}</div></section>`;
}
