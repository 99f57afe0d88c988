// @ts-check
// Changes an app's domains or backup schedule by editing its file, so that the next deployment of that file keeps the change.
import { html, useState } from "./vendor/preact.js";
import { ask, Refusal } from "./wire.js";
import { Failure, useMay, useTask } from "./parts.js";
import { check, deploy, fileOf } from "./deploying.js";
import { Plan, Warnings } from "./plan.js";

const HARMLESS = ["adjust", "unchanged", "gone"];

/**
 * Returns a function that checks an edit, and the element that asks for its confirmation.
 * @param {App} app
 * @returns {[(edit: object, byHand: string) => Promise<void>, unknown]} `byHand` says what to write if the file cannot be edited here.
 */
export function useFileChange(app) {
  const [checked, setChecked] = useState(/** @type {any} */ (null));
  const [warnings, setWarnings] = useState(/** @type {string[]} */ ([]));
  const task = useTask();
  const mayKeep = useMay()("operator", true);
  /** @param {object} edit @param {string} byHand */
  const begin = (edit, byHand) => task.run("Checking ...", async () => {
    setChecked(null);
    setWarnings([]);
    const next = `${byHand}, and then run  stratoswarm deploy`;
    const file = await fileOf(app.workloads[0].workload_id, app).catch((why) => { throw new Refusal({ ...why, what: why.what, next }); });
    if (file.read_only) throw new Refusal({ what: file.read_only, next });
    const { text } = await ask("POST", "/v1/deployments/edit", { text: file.text, ...edit });
    const found = await check({ ...file, text }, false);
    if (found.faults.length) throw new Refusal({ what: found.faults[0].text, unchanged: "Nothing was changed" });
    if (found.failure) throw found.failure;
    setChecked({ ...found, file });
  });
  const apply = () => task.run("Saving ...", async () => {
    const done = await deploy(checked, () => {}, mayKeep);
    const isOwnCopy = checked.file.source === "command";
    setWarnings([...done.warnings, ...(isOwnCopy ? ["Copy this change from the File tab into your own file. Otherwise your next  stratoswarm deploy  will undo it."] : [])]);
    setChecked(null);
  });
  const doesMore = checked?.plan.items.some((/** @type {Change} */ one) => !HARMLESS.includes(one.change));
  return [begin, html`<div aria-live="polite">${task.busy && html`<p class="quiet">${task.busy}</p>`}<${Failure} why=${task.failure} />
    ${checked && html`<section class="panel confirm" aria-label="Confirm the change"><${Plan} of=${checked.plan} /><${Warnings} list=${checked.plan.warnings} />
      ${doesMore && html`<p class="warn"><strong>This also starts or restarts services, as listed above.</strong> The saved file is deployed as a whole,
        so it undoes a rollback or a stop since it was last deployed.</p>`}
      <div class="tools"><button type="button" class=${doesMore ? "danger" : "primary"} onClick=${apply}>Save and deploy</button>
        <button type="button" onClick=${() => setChecked(null)}>Cancel</button></div></section>`}
    <${Warnings} list=${warnings} /></div>`];
}
