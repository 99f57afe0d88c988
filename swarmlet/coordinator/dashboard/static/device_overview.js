// @ts-check
// The first tab of one device of a fleet: its revision, its services and its own values.
import { html } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { Failure, useClock, useMay, useTask } from "./parts.js";
import { Overview } from "./app_overview.js";
import { ownName, pageOf } from "./apps.js";
import { useFleetData } from "./fleet_data.js";
import { describeDevice } from "./fleet_overview.js";
import { Icon } from "./icon.js";
import { VersionLogs } from "./logs.js";
import { NodeValues } from "./node_values.js";

/** Returns the path of a device's pin. @param {App} app */
export const pinOf = (app) => `/v1/fleets/${encodeURIComponent(app.name)}/pins/${encodeURIComponent(app.node || "")}`;

/** @param {{ app: App & { fleet: Fleet, node: string } }} props */
export const DeviceOverview = ({ app }) => html`<${Standing} app=${app} />
  <${Overview} app=${app}><${NodeValues} node=${app.node} wanted=${app.fleet.settings.variables} /><//>`;

/** @param {{ app: App & { fleet: Fleet } }} props */
function Standing({ app }) {
  const task = useTask();
  const may = useMay();
  const mayPin = may("operator", true);
  const at = useClock(10000);
  const { device, fleet } = app;
  const data = useFleetData(may("admin") && ["blocked", "unhealthy", "failed"].includes(device?.state || "") && app.name);
  const hasLostData = data?.some((one) => one.node === app.node && one.is_lost);
  if (!device) return html`<p class="panel">${app.node} no longer matches ${fleet.settings.where?.join(", ")}, so it does not run ${app.name}. Its data is kept.</p>`;
  const detail = describeDevice({ ...device, pin: 0 }, at);
  const failed = device.state === "failed" && app.workloads.find((one) => one.update?.failed && device.detail.includes(` ${ownName(one)}: `));
  const aim = device.pin ? `Pinned to revision ${device.pin}, so rollouts leave it out.` : "It follows the fleet.";
  return html`<section class="panel fleet-rollout" aria-label="Revision">
    <div class="heading"><h2>${device.revision ? `Revision ${device.revision}` : "No revision yet"}</h2>
      <div class="tools"><span role="status" class="quiet">${task.busy}</span>
        ${hasLostData && html`<a class="button primary" href="#/recover/${encodeURIComponent(device.node)}">Recover ${device.node} ...</a>`}
        ${mayPin && (device.pin || device.revision) > 0 && html`<button type="button"
          onClick=${() => task.run("Saving ...", () => ask(device.pin ? "DELETE" : "PUT", pinOf(app), {}))}><${Icon} name="lock" />${device.pin ? "Unpin" : "Pin"}</button>`}
        ${mayPin && html`<a class="button" href=${pageOf(app, "deployments")}>Choose a revision</a>`}</div></div>
    <div>${detail && html`<p class=${["failed", "blocked", "unhealthy"].includes(device.state) ? "bad" : ""}>${detail}</p>`}
      <p class="quiet">${aim}${fleet.revision !== device.revision && ` The fleet's newest revision is ${fleet.revision}.`}</p></div>
    <div>${failed && html`<details><summary>Logs of ${ownName(failed)} when it failed</summary>
      <${VersionLogs} key=${failed.update?.failed} id=${failed.workload_id} version=${failed.update?.failed} /></details>`}</div>
    <div><${Failure} why=${task.failure} /></div></section>`;
}
