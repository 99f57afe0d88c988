// The recovery of a lost node: what would be restored and lost, and then the restore itself.
import { html, useEffect, useState } from "./vendor/preact.js";
import { cell, exactTime, Failure, Loading, Moment, Table, useChange } from "./parts.js";
import { pageOfDevice } from "./fleets.js";
import { useValues } from "./node_values.js";
import { Transfer, useTakers, useTransfers } from "./transfers.js";

const STATES = { planned: "will be restored", skipped: "skipped", recovered: "restored", failed: "failed" };

export function Recovery({ path: [node = ""] }) {
  const [to, setTo] = useState("");
  const [id, setId] = useState("");
  const [change, failure] = useChange();
  const [, again, transfers] = useTransfers(() => {});
  const names = useTakers() || [];
  const values = useValues(node);
  // The data of a fleet stays with its device, and is named as its backups are: kiosk-shop1.
  const fleetOf = ({ app }) => Object.keys(values?.fleets || {}).find((name) => app === `${name}-${values.node}`.toLowerCase().replace(/[^a-z0-9]+/g, "-"));
  const link = (one) => html`<a href=${fleetOf(one) ? pageOfDevice(fleetOf(one), values.node) : `#/apps/${encodeURIComponent(one.app)}`}>${fleetOf(one) || one.app}</a>`;
  const begin = async (options) => {
    const begun = await change("POST", `/v1/nodes/${encodeURIComponent(node)}/recover`, { to, ...options });
    setId(begun?.items[0].id || "");
    again();
  };
  useEffect(() => { begin({ dry_run: true }); }, [node, to]);
  const job = transfers.find((one) => one.id === id);
  const planned = job?.ended && !job.code ? job.recovery.filter((one) => one.state === "planned") : [];
  const recover = () => begin({ apps: planned.map((one) => one.app), confirmed: planned.map((one) => ({ app: one.app, to: one.to, backup: one.backup })) });
  return html`<h1>Recover ${node}</h1>
    <p hidden=${!to && job?.recovery.length > 0 && job.recovery.every(fleetOf)}><label>Restore on <select value=${to} disabled=${Boolean(job && !job.ended)} onChange=${(event) => setTo(event.target.value)}>
      <option value="">choose automatically</option>${names.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}</select></label></p>
    <${Failure} why=${failure} />
    <div aria-live="polite">${job ? html`<ul class="rows"><${Transfer} of=${job} again=${again} /></ul>` : !failure && html`<${Loading} />`}</div>
    ${job?.recovery.length > 0 && html`<${Table} name="Apps of ${node}" columns=${["App", "State", "Restore to", "Backup", "Note"]}>
      ${job.recovery.map((one) => html`<tr key=${one.app}><th scope="row">${link(one)}</th>${cell("State", STATES[one.state])}${cell("Restore to", one.to || "-")}
        ${cell("Backup", one.made_ms ? html`${exactTime(one.made_ms)}, <${Moment} ms=${one.made_ms} />` : "-")}
        ${cell("Note", one.notes.join("; ") || "-", "text")}</tr>`)}<//>`}
    ${job?.code && html`<button type="button" onClick=${() => begin({ dry_run: true })}>Try again</button>`}
    ${job?.recovery.some((one) => one.state === "recovered" && one.to !== node) && html`<p>If ${node} is gone for good, remove it on <a href="#/nodes/${encodeURIComponent(node)}">its page</a>.</p>`}
    ${planned.length > 0 && html`<p><strong>Data written since the last backup will be lost.</strong> If ${node} may come back, wait for it instead.</p>
      <button type="button" class="danger" onClick=${recover}>Recover ${planned.length === 1 ? fleetOf(planned[0]) || planned[0].app : `${planned.length} apps`}</button>`}`;
}
