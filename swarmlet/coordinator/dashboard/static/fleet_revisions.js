// @ts-check
// The revisions of a fleet. The whole fleet is rolled back to one, and a single device is pinned to one.
import { html, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { cell, counted, Failure, Loading, Moment, State, Sure, Table, useMay, useTask } from "./parts.js";
import { changesOf, describeRollback, rollBack, useRevisions } from "./app_deployments.js";
import { pinOf } from "./device_overview.js";
import { FleetRollout } from "./fleet_rollout.js";
import { Icon } from "./icon.js";

/** @param {{ app: App & { fleet: Fleet } }} props */
export function FleetRevisions({ app }) {
  const { fleet, device, node } = app;
  const { revisions, failure } = useRevisions(app, `${fleet.revision} ${fleet.state} ${fleet.failure}`);
  const [asked, setAsked] = useState(0);
  const task = useTask();
  const mayChange = useMay()("operator", true) && fleet.state !== "stopped";
  if (!revisions) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const chosen = revisions.find((one) => one.revision === asked);
  /** @param {Revision} one */
  const statusOf = ({ revision, failure: why, is_current: isCurrent }) => [
    device?.revision === revision && html`<${State} of="running" words="on this device" isPlain /> `, device?.pin === revision && html`<${State} of="pinned" /> `,
    why ? html`<${State} of="failed" />` : isCurrent ? html`<${State} of="updating" words="newest" isPlain />`
    : revision === fleet.current && html`<${State} of="idle" words="last finished rollout" isPlain />`,
  ];
  /** @param {Revision} one */
  const actionOf = ({ revision, failure: why, rollback }) => (node
    ? device && device.pin !== revision && html`<button type="button" aria-label="Pin to revision ${revision}" onClick=${() => setAsked(revision)}><${Icon} name="lock" />Pin</button>`
    : !why && rollback.length > 0 && html`<button type="button" aria-label="Roll back to revision ${revision}" onClick=${() => setAsked(revision)}><${Icon} name="undo-2" />Roll back</button>`);
  /** @param {Revision} one */
  const row = (one) => html`<tr key=${one.revision}><th scope="row"><strong>Revision ${one.revision}</strong> ${one.at_ms && html`<${Moment} ms=${one.at_ms} />`}</th>
    ${cell("", statusOf(one), "short")}${!node && cell("Devices", fleet.revisions[one.revision] || 0)}${cell("Who", one.by || "–")}
    ${cell("", [...one.parts.map(changesOf), one.failure && html`<p class="bad">${one.failure}</p>`], "text")}
    <td class="actions">${mayChange && actionOf(one)}</td></tr>`;
  const question = chosen && (node
    ? html`<${Sure} key=${asked} yes="Pin ${node} to revision ${asked}" close=${() => setAsked(0)}
      text="${node} will run revision ${asked} until you unpin it. Its volumes keep their current contents, and no other device changes."
      act=${() => task.run("Pinning ...", () => ask("PUT", pinOf(app), { revision: chosen.revision }))} />`
    : html`<${Sure} key=${asked} yes="Roll back ${app.name}" close=${() => setAsked(0)} act=${() => task.run("Rolling back ...", () => rollBack(app, chosen.revision))}
      text="${describeRollback(chosen.rollback)} It is rolled out to ${counted(fleet.total, "device")}, except pinned ones." />`);
  return html`<div>${!node && html`<${FleetRollout} fleet=${fleet} />`}</div><h2>History</h2>
    <div>${question}<${Failure} why=${task.failure} /></div>
    <${Table} name="Revisions" columns=${["Revision", "Status", ...(node ? [] : ["Devices"]), "Who", "What changed", "Action"]}>${revisions.map(row)}<//>`;
}
