// @ts-check
// The deployments of an app: who changed what, how it went, and rolling back.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { cell, exactTime, Failure, few, Loading, Moment, shortImage, State, Sure, Table, useMay, useTask } from "./parts.js";
import { ownName } from "./apps.js";
import { recordedMs, spoken, useEvents } from "./durations.js";
import { Icon } from "./icon.js";
import { Rollout } from "./rollout.js";

/** Returns the revisions of an app, the newest first. A service without an app has one for each version. @param {App} app @returns {Promise<Revision[]>} */
async function revisionsOf(app) {
  if (!app.single) return (await ask("GET", `/v1/applications/${encodeURIComponent(app.name)}/revisions`)).items;
  const [workload] = app.workloads;
  /** @type {Version[]} */
  const versions = (await ask("GET", `/v1/workloads/${workload.workload_id}/versions`)).items;
  return versions.map((one) => {
    const parts = [{ ...one, service: ownName(workload), change: one.version === 1 ? "create" : "update" }];
    return { ...one, revision: one.version, parts, rollback: one.is_current ? [] : parts };
  });
}

/** @param {App} app @param {number} revision */
export const rollBack = (app, revision) => (app.single ? ask("POST", `/v1/workloads/${app.workloads[0].workload_id}/rollback`, { version: revision })
  : ask("POST", `/v1/applications/${encodeURIComponent(app.name)}/rollback`, { revision }));

/** Returns the parts of a revision whose services the app still has, each with its workload. @param {App} app @param {Revision} revision */
const workloadsOf = (app, { parts }) => parts.flatMap((part) => app.workloads.filter((one) => ownName(one) === part.service).map((workload) => ({ part, workload })));

/** Returns why a revision was rolled back, or why its update is paused. @param {App} app @param {Revision} revision */
const failureOf = (app, revision) => revision.failure
  || (revision.is_current && workloadsOf(app, revision).find(({ part, workload }) => workload.update?.failed === part.version)?.workload.update?.reason);

/** @param {RevisionPart} part */
export function changesOf({ service, change, version, image, changes }) {
  if (change === "remove") return html`<p><strong>${service}</strong> removed</p>`;
  const text = changes ? changes.join(", ") || "restart" : change === "create" ? `created${image ? ` from ${shortImage(image)}` : ""}` : shortImage(image);
  return html`<p><strong>${service}</strong> <span class="quiet">version ${version} ·</span> ${text}</p>`;
}

/** Returns what a rollback does, in words. @param {RevisionPart[]} parts */
export function describeRollback(parts) {
  const back = parts.filter(({ change }) => change !== "remove").map(({ service, version, image }) => `version ${version} of ${service}${image ? ` (${shortImage(image)})` : ""}`);
  const ending = parts.filter(({ change }) => change === "remove").map(({ service }) => service);
  const steps = [back.length && `deploys ${few(back, 6)} again`, ending.length && `stops ${few(ending, 6)}`].filter(Boolean);
  return `This ${steps.join(", and ")}. Volumes, secrets, tasks, domains, the backup schedule and the saved file are not rolled back.`;
}

/** Returns the time until a revision failed or its last service was through, if that is known. @param {App} app @param {Revision} revision @param {Record<string, WorkEvent[]>} events */
function tookMs(app, revision, events) {
  if (revision.failed_ms) return recordedMs(revision);
  const times = workloadsOf(app, revision).filter(({ part }) => !part.is_job).map(({ workload }) => recordedMs(revision, events[workload.workload_id]));
  return times.length && times.every((ms) => ms !== null) ? Math.max(...times) : null;
}

/** @param {App} app @param {Revision} revision */
function resultOf(app, revision) {
  if (failureOf(app, revision)) return html`<${State} of="failed" />`;
  if (revision.is_current && app.workloads.some(({ update }) => update && update.phase !== "settled")) return html`<${State} of="updating" words="in progress" />`;
  return html`<${State} of=${revision.is_current ? "updating" : "idle"} words=${revision.is_current ? "current" : "replaced"} isPlain />`;
}

/** Returns what the last deployment or rollback has changed, and whether that was the newest revision. @param {App} app @param {Revision} newest */
function lastChangeOf(app, newest) {
  const parts = workloadsOf(app, newest);
  const hasFailed = parts.some(({ part, workload }) => workload.update?.failed === part.version || (part.is_job && newest.failure && workload.state === "failed"));
  const isNewest = newest.is_current || hasFailed;
  const shown = isNewest && parts.length ? parts : app.workloads.map((workload) => ({ workload, part: null }));
  const changes = shown.map(({ part, workload }) => ({ workload_id: workload.workload_id, name: workload.name, version: hasFailed && part ? part.version : workload.version }));
  return { changes, isNewest };
}

/** Returns the revisions of an app, and asks again whenever `sign` changes. @param {App} app @param {string} sign */
export function useRevisions(app, sign) {
  const [seen, setSeen] = useState(/** @type {{ revisions?: Revision[], failure?: Refused }} */ ({}));
  useEffect(() => {
    let isHere = true;
    revisionsOf(app).then((items) => isHere && setSeen({ revisions: items }), (why) => isHere && setSeen((before) => ({ ...before, failure: why })));
    return () => { isHere = false; };
  }, [sign]);
  return seen;
}

/** @param {{ app: App }} props */
export function Deployments({ app }) {
  const { revisions, failure } = useRevisions(app, app.workloads.map((one) => `${one.workload_id} ${one.version} ${JSON.stringify(one.spec)} ${JSON.stringify(one.update)}`).join());
  const [asked, setAsked] = useState(0);
  const task = useTask();
  const may = useMay();
  const mayChange = may("operator") && app.state !== "stopped";
  const events = useEvents(may("viewer", true) ? app.workloads.map((one) => one.workload_id) : []);
  if (!revisions) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const chosen = revisions.find((one) => one.revision === asked);
  const last = revisions[0] && lastChangeOf(app, revisions[0]);
  /** @param {Revision} one */
  const row = (one) => {
    const [ms, why] = [tookMs(app, one, events), failureOf(app, one)];
    return html`<tr key=${one.revision}><th scope="row">${one.at_ms ? html`<${Moment} ms=${one.at_ms} />` : "–"}</th>
      ${cell("Status", resultOf(app, one))}${cell("Duration", ms === null ? "–" : spoken(ms))}${cell("Who", one.by || "–")}
      ${cell("", [...one.parts.map(changesOf), why && html`<p class="bad">${why}</p>`], "text")}
      <td class="actions">${mayChange && !why && one.rollback.length > 0 && html`<button type="button"
        aria-label="Roll back to ${one.at_ms ? exactTime(one.at_ms) : `revision ${one.revision}`}" onClick=${() => setAsked(one.revision)}><${Icon} name="undo-2" />Roll back</button>`}</td></tr>`;
  };
  return html`<div>${last && app.state !== "stopped" && html`<${Rollout} key=${JSON.stringify(last.changes)} name=${app.name} changes=${last.changes}
      tookMs=${last.isNewest ? tookMs(app, revisions[0], events) : null} isPast />`}</div>
    <h2>History</h2>
    <div>${chosen && html`<${Sure} key=${asked} yes="Roll back ${app.name}" close=${() => setAsked(0)} text=${describeRollback(chosen.rollback)}
      act=${() => task.run("Rolling back ...", () => rollBack(app, chosen.revision))} />`}<${Failure} why=${task.failure} /></div>
    <${Table} name="Deployments" columns=${["When", "Status", "Duration", "Who", "What changed", "Action"]}>${revisions.map(row)}<//>`;
}
