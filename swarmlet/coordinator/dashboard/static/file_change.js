// @ts-check
// Changes an app's domains or backup schedule by editing its file, so that the next deployment of that file keeps the change.
// Only that change is deployed: after a rollback or a recovery, the rest of the file differs from what runs.
import { html, useState } from "./vendor/preact.js";
import { ask, Refusal } from "./wire.js";
import { Failure, useTask } from "./parts.js";
import { fileOf, saveFile, translate } from "./deploying.js";
import { Plan, Warnings } from "./plan.js";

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
    const { text } = await ask("POST", "/v1/deployments/edit", { text: file.text, ...edit });
    const found = await translate({ ...file, text });
    if (found.faults.length) throw new Refusal({ what: found.faults[0].text, unchanged: "Nothing was changed" });
    const path = `/v1/deployments/${"backup" in edit ? "schedule" : "domains"}`;
    setChecked({ path, request: found.request, plan: await ask("POST", path, { ...found.request, dry_run: true }), file: { ...file, text } });
  });
  const apply = () => task.run("Saving ...", async () => {
    const { text, variables, project, note, source } = checked.file;
    await ask("POST", checked.path, checked.request);
    const unsaved = await saveFile(app.workloads[0].workload_id, { text, variables, project: project || undefined, partly: Boolean(note) });
    setWarnings([...unsaved, ...(source === "command" ? ["Copy this change from the File tab into your own file. Otherwise your next  stratoswarm deploy  will undo it."] : [])]);
    setChecked(null);
  });
  return [begin, html`<div aria-live="polite">${task.busy && html`<p class="quiet">${task.busy}</p>`}<${Failure} why=${task.failure} />
    ${checked && html`<section class="panel confirm" aria-label="Confirm the change"><${Plan} of=${checked.plan} /><${Warnings} list=${checked.plan.warnings} />
      <div class="tools"><button type="button" class="primary" onClick=${apply}>Save and deploy</button>
        <button type="button" onClick=${() => setChecked(null)}>Cancel</button></div></section>`}
    <${Warnings} list=${warnings} /></div>`];
}
