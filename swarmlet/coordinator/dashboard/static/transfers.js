// The backups, restores and moves that the coordinator carries out, and the choices that their forms share.
import { html, useEffect } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { Icon } from "./icon.js";
import { Advice, Failure, inOrder, size, useAnswer, useChange, useMay } from "./parts.js";

const TRANSFER_MS = 1000;
const REFUSED = "SWL-608";
const DAMAGED = "SWL-573";
const INCOMPLETE = "SWL-567";
const INTERRUPTED = {
  ended: true, code: "SWL-582", stage: "the coordinator has restarted", size: 0, can_cancel: false, notes: [],
  recovery: [], fields: { hint: "no volume is partly written; to be sure that it is done, do it again" },
};
// The transfers that this page last saw running. A coordinator that restarts forgets the scheduled backups, which it makes again.
const unfinished = new Map();

/** Returns the coordinator's transfers, after those that it has forgotten before they ended. */
function withInterrupted(items) {
  for (const one of items) {
    if (one.ended) unfinished.delete(one.id);
    else unfinished.set(one.id, one);
  }
  const forgotten = [...unfinished.values()].filter(({ id }) => !items.some((one) => one.id === id));
  return [...forgotten.map((one) => ({ ...one, ...INTERRUPTED })), ...items];
}

/**
 * Returns the last transfers as rows, what asks for them at once, and their list; `ended` is called when none is under way any more.
 * `choose` picks the transfers that count.
 * @returns {[unknown, () => void, any[]]}
 */
export function useTransfers(ended, choose = (/** @type {any[]} */ all) => all) {
  const [transfers, , again] = useAnswer("/v1/transfers");
  const items = choose(transfers ? withInterrupted(transfers.items) : []);
  const isBusy = items.some((one) => !one.ended);
  useEffect(() => {
    const id = isBusy && setInterval(again, TRANSFER_MS);
    return () => { if (id) { clearInterval(id); ended(); } };
  }, [isBusy]);
  return [html`<div aria-live="polite">${items.length > 0 && html`<ul class="rows">
    ${items.slice(-3).reverse().map((one) => html`<${Transfer} key=${one.id} of=${one} again=${again} />`)}</ul>`}</div>`, again, items];
}

/** Returns whether a transfer concerns an app. The devices of a fleet have the same workloads, so its name has to tell the device. */
export const isAbout = (app, { name, workloads }) => app.workloads.some((one) => workloads.includes(one.spec.name))
  && (!app.node || name.split(" ").some((word) => [app.key, app.key.replace("@", "-")].includes(word)));

/** One transfer, with its progress and a way to cancel it. */
export function Transfer({ of: one, again }) {
  const [change, failure] = useChange();
  const isAdmin = useMay()("admin");
  const cancel = async () => await change("DELETE", `/v1/transfers/${one.id}`, {}) && again();
  return html`<li><span class=${one.code ? "bad" : one.ended ? "good" : "busy"}><${Icon} name=${one.code ? "circle-x" : one.ended ? "circle-check" : "loader-circle"} /></span>
    ${" "}<strong>${one.name.replace(/^the /, "The ")}</strong>${one.code && ({ [INTERRUPTED.code]: " was interrupted", [INCOMPLETE]: " is incomplete" }[one.code] || " failed")}: ${stageOf(one)}
    ${one.restored && html` <a href="#/apps/${encodeURIComponent(one.restored)}">Go to ${one.restored}</a>`}
    ${one.size > 0 && html` <progress aria-label=${one.name} value=${one.done} max=${one.size} /> <span aria-hidden="true">${size(one.done)} of ${size(one.size)}</span>`}
    ${one.can_cancel && isAdmin && html` <button type="button" aria-label="Cancel ${one.name}" onClick=${cancel}>Cancel</button>`}
    ${one.warnings.map((text) => html`<p class="warn">${text}</p>`)}
    ${one.recovery?.length === 0 && one.notes.map((text) => html`<p class="quiet">${text}</p>`)}
    ${adviceFor(one) && html`<${Advice} text=${adviceFor(one)} />`}<${Failure} why=${failure} /></li>`;
}

const adviceFor = (one) => (one.code === DAMAGED ? "no data was changed; choose an earlier backup" : one.fields.hint);

/** A form has a choice where the command has `--to`. */
const stageOf = (one) => ([REFUSED, INCOMPLETE].includes(one.code) ? one.fields.detail : one.stage.replace(/ --to (\S+) {2}restores on another node/, "choose another node, such as $1"));

/**
 * Returns a title and a request for each node of each folder; folders that are named for backups come first.
 * @returns {[string, { folder: string, node: string }][]}
 */
export const placesOf = (folders) => [...folders].sort((a, b) => /backup/.test(b.name) - /backup/.test(a.name))
  .flatMap(({ name: folder, nodes }) => nodes.map((node) => [`${folder} on ${node}`, { folder, node }]));

export const NoFolder = () => html`<p>No node shares a folder for backups. To share one, run <code>swarmlet share /mnt/disk/backups</code> on a node.</p>`;

/** Returns the names of the nodes that take work, once they are known. */
export function useTakers(fits = () => true) {
  const { rows } = useTopic("node-states");
  const takes = (node) => node.state === "ready" && node.availability === "active" && fits(node);
  return rows && [...rows.values()].filter(takes).map((node) => node.name).sort(inOrder);
}
