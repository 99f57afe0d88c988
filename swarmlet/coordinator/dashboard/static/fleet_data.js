// @ts-check
// The volumes of a fleet, with one row for each device.
import { html } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { cell, inOrder, Moment, size, State, Table, useSome } from "./parts.js";
import { pageOfDevice } from "./fleets.js";

/**
 * Returns the data of each device of a fleet, or of all fleets with an empty name; null until it is known.
 * @param {string | false} app @returns {DeviceData[] | null}
 */
export function useFleetData(app) {
  const { rows } = useTopic(app !== false && "fleet-data", app || "");
  return app !== false && rows ? [...rows.values()] : null;
}

/** Lost data comes first, and then the oldest backups. @param {{ app: string, list: DeviceData[], most: number, hasBackups: boolean }} props */
export function FleetData({ app, list, most, hasBackups }) {
  const sorted = [...list].sort((a, b) => Number(b.is_lost) - Number(a.is_lost) || a.backed_up_ms - b.backed_up_ms || inOrder(a.node, b.node));
  const [shown, more] = useSome(sorted, most);
  /** @param {DeviceData} one */
  const row = (one) => html`<tr key=${one.key}><th scope="row"><a href=${pageOfDevice(app, one.node)}><strong>${one.node}</strong></a></th>
    ${cell("", one.is_lost ? html`<${State} of="lost" words="has lost data" />` : one.is_offline ? html`<${State} of="offline" />` : null)}
    ${cell("Size", one.size ? size(one.size) : "–")}${cell("Last backup", one.backed_up_ms ? html`<${Moment} ms=${one.backed_up_ms} />` : html`<span class="warn">never</span>`)}
    <td class="actions"><a class="button" href="#/storage?node=${encodeURIComponent(one.node)}" aria-label="Volumes on ${one.node}">Volumes</a>
      ${hasBackups && html`<a class="button" href=${pageOfDevice(app, one.node, "backups")} aria-label="Backups of ${one.node}">Backups</a>`}</td></tr>`;
  return html`<${Table} name="Data of ${app}" columns=${["Device", "Status", "Size", "Last backup", "Action"]}>${shown.map(row)}<//>${more}`;
}
