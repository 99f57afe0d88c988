// @ts-check
// Changes an app's domains or backup schedule by editing its file, so that the next deployment of that file keeps the change.
// Only that change is deployed: after a rollback or a recovery, the rest of the file differs from what runs.
import { html, useState } from "./vendor/preact.js";
import { ask, Refusal } from "./wire.js";
import { Failure, useTask } from "./parts.js";
import { ownName } from "./apps.js";
import { beforeReading, fileOf, saveFile, translate } from "./deploying.js";
import { Plan, Warnings } from "./plan.js";

/**
 * @typedef {{ name: string, path?: string }} Address
 * @typedef {{ service?: string, add_domain?: Address, remove_domain?: Address, backup?: object | null }} Edit
 * @typedef {{ workloads: { name: string, domains?: Address[], backup?: BackupPolicy }[] }} Asked
 * @typedef {import("./deploying.js").Pasted} Pasted
 */

/** @param {Address[]} domains @param {Address} wanted */
const has = (domains, wanted) => domains.some(({ name, path = "/" }) => name === wanted.name && path === (wanted.path ?? "/"));

/** @param {Pasted} file @returns {Promise<Asked>} */
async function requestOf(file) {
  const { faults, request } = await translate(file);
  if (faults.length) throw new Refusal({ what: faults[0].text, unchanged: "Nothing was changed" });
  if (!request) throw new Refusal({ what: "Kubernetes manifests cannot be changed on this tab", next: "Make the change on the File tab" });
  return request;
}

/**
 * Returns the text of a file with an edit, and the request for that edit alone. A file that is ahead of the app may have the edit already.
 * @param {App} app @param {Pasted} file @param {Edit} edit
 */
async function edited(app, file, edit) {
  const { service, add_domain: added, remove_domain: removed } = edit;
  /** @param {Asked} request */
  const domainsOf = (request) => request.workloads.find((one) => one.name === service)?.domains || [];
  const running = app.workloads.find((one) => ownName(one) === service)?.spec.domains || [];
  const before = await requestOf(file);
  const isWritten = added ? has(domainsOf(before), added) && !has(running, added)
    : removed ? !has(domainsOf(before), removed) : !edit.backup && !before.workloads.some((one) => one.backup?.schedule);
  const { text } = isWritten ? file : await ask("POST", "/v1/deployments/edit", { text: file.text, ...edit });
  const after = isWritten ? before : await requestOf({ ...file, text });
  if (!service) return { text, request: after };
  const fresh = domainsOf(after).filter((one) => added && (has([added], one) || !has(domainsOf(before), one)));
  const domains = [...running.filter((one) => !has(removed ? [removed] : fresh, one)), ...fresh];
  const workloads = after.workloads.filter((one) => one.name === service).map((one) => ({ ...one, domains: domains.length ? domains : undefined }));
  return { text, request: { ...after, workloads } };
}

/** Returns the request for an edit of an app that has no file, such as a restored copy. @param {App} app @param {Edit} edit */
function withoutFile(app, { service, add_domain: added, remove_domain: removed, backup }) {
  if (app.workloads.some((one) => one.spec.pod)) throw new Refusal({ what: `${app.name} comes from Kubernetes manifests`, next: "Make the change there" });
  const address = added || removed;
  const workloads = app.workloads.filter((one) => !service || ownName(one) === service).map((one) => {
    const domains = [...(one.spec.domains || []).filter((domain) => address && !has([address], domain)), ...(added ? [added] : [])];
    return { name: ownName(one), kind: one.spec.kind, domains: domains.length ? domains : undefined, backup: backup || undefined };
  });
  return { app: app.single ? undefined : app.name, workloads };
}

/**
 * Returns a function that checks an edit, and the element that asks for its confirmation.
 * @param {App} app
 * @returns {[(edit: object, byHand: string) => Promise<void>, unknown]} `byHand` says what to write if the file cannot be edited here.
 */
export function useFileChange(app) {
  const [checked, setChecked] = useState(/** @type {any} */ (null));
  const [warnings, setWarnings] = useState(/** @type {string[]} */ ([]));
  const task = useTask();
  /** @param {object} edit @param {string} byHand */
  const begin = (edit, byHand) => task.run("Checking ...", async () => {
    setChecked(null);
    setWarnings([]);
    const next = `${byHand}, and then run  stratoswarm deploy`;
    const file = await fileOf(app.workloads[0].workload_id, app).catch((why) => { throw new Refusal({ ...why, what: why.what, next }); });
    if (file.read_only) throw new Refusal({ what: file.read_only, next });
    const { text, request } = file.text ? await edited(app, file, edit) : { text: "", request: withoutFile(app, edit) };
    const path = `/v1/deployments/${"backup" in edit ? "schedule" : "domains"}`;
    setChecked({ path, request, isKept: Boolean(/** @type {any} */ (edit).backup), plan: await ask("POST", path, { ...request, dry_run: true }), file: { ...file, text } });
  });
  const save = async () => {
    const { text, variables, project, note, source } = checked.file;
    await ask("POST", checked.path, checked.request);
    const unsaved = !text ? [`${app.name} has no saved file. If you deploy one later, it needs this change too.`]
      : await saveFile(app.workloads[0].workload_id, { text, variables, project: project || undefined, partly: Boolean(note) });
    setWarnings([...unsaved, ...(source === "command" && !checked.isKept ? ["Copy this change from the File tab into your own file. Otherwise your next  stratoswarm deploy  will undo it."] : [])]);
    setChecked(null);
  };
  const apply = () => task.run("Saving ...", () => beforeReading(save()));
  return [begin, html`<div aria-live="polite">${task.busy && html`<p class="quiet">${task.busy}</p>`}<${Failure} why=${task.failure} />
    ${checked && html`<section class="panel confirm" aria-label="Confirm the change"><${Plan} of=${checked.plan} /><${Warnings} list=${checked.plan.warnings} />
      <div class="tools"><button type="button" class="primary" onClick=${apply}>Save and deploy</button>
        <button type="button" onClick=${() => setChecked(null)}>Cancel</button></div></section>`}
    <${Warnings} list=${warnings} /></div>`];
}
