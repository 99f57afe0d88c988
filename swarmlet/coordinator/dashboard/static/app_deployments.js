// @ts-check
// The deployments of an app: who changed what, how it went, and rolling back.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { cell, exactTime, Failure, few, Loading, Moment, shortImage, State, Sure, Table, useMay, useTask } from "./parts.js";
import { ownName } from "./apps.js";
import { recordedMs, spoken, useEvents } from "./durations.js";
import { Icon } from "./icon.js";
import { Rollout } from "./rollout.js";

const ROLLBACK_MS = 2000;

/** @typedef {{ workload: Workload, version: Version }} Part */

/**
 * Returns the deployments, the newest first. The versions of one deployment have the same time; a rollback makes
 * them one after the other.
 * @param {Part[]} parts
 */
function deploymentsOf(parts) {
  const times = [...new Set(parts.map(({ version }) => version.at_ms || 0))].sort((a, b) => b - a);
  /** @type {{ at: number, parts: Part[] }[]} */
  const deployments = [];
  for (const at of times) {
    const own = parts.filter(({ version }) => (version.at_ms || 0) === at);
    const later = deployments.at(-1);
    const belongs = own.every(({ workload, version }) => version.version > 1 && later?.parts.every((one) => one.workload !== workload && one.version.by === version.by));
    if (later && belongs && later.at - at < ROLLBACK_MS) later.parts.unshift(...own);
    else deployments.push({ at, parts: own });
  }
  return deployments;
}

/**
 * Returns the versions that bring the services back to a time, and the services whose versions of that time are no longer kept.
 * @param {App} app @param {Part[]} parts @param {number} at
 */
function wayBack(app, parts, at) {
  /** @param {Workload} one */
  const isYounger = (one) => parts.some(({ workload, version }) => workload === one && version.version === 1 && (version.at_ms || 0) > at);
  const changed = app.workloads.filter((one) => one.update && !isYounger(one) && !["stopped", "stopping"].includes(one.state));
  const found = changed.map((one) => parts.find(({ workload, version }) => workload === one && (version.at_ms || 0) <= at && !version.failed_ms));
  return {
    targets: found.filter((part) => part !== undefined).filter(({ version }) => !version.is_current),
    lost: changed.filter((_, index) => !found[index]),
  };
}

/** @param {Part} part */
function changesOf({ workload, version }) {
  const image = shortImage(version.image);
  const changes = version.changes ? version.changes.join(", ") || "restart" : version.version === 1 ? `created${image ? ` from ${image}` : ""}` : image;
  return html`<p><strong>${ownName(workload)}</strong> <span class="quiet">version ${version.version} ·</span> ${changes}</p>
    ${version.failure && html`<p class="bad">${version.failure}</p>`}`;
}

/** Returns the time until the first service failed or the last one was through, if that is known. @param {Part[]} parts @param {Record<string, WorkEvent[]>} events */
function tookMs(parts, events) {
  const failed = parts.filter(({ version }) => version.failed_ms);
  const times = (failed.length ? failed : parts).map(({ workload, version }) => recordedMs(version, events[workload.workload_id]));
  return times.every((ms) => ms !== null) ? (failed.length ? Math.min : Math.max)(...times) : null;
}

/** @param {Part[]} parts @param {boolean} isCurrent */
function resultOf(parts, isCurrent) {
  if (parts.some(({ version }) => version.failure)) return html`<${State} of="failed" />`;
  const current = parts.filter(({ version }) => version.is_current);
  if (current.some(({ workload }) => workload.update && workload.update.phase !== "settled")) return html`<${State} of="updating" words="in progress" />`;
  const words = isCurrent ? "current" : current.length === parts.length ? "still in use" : "replaced";
  return html`<${State} of=${isCurrent ? "updating" : "idle"} words=${words} isPlain />`;
}

/** @param {{ app: App }} props */
export function Deployments({ app }) {
  const [{ lists, failure }, setSeen] = useState(/** @type {{ lists?: Record<string, Version[]>, failure?: Refused }} */ ({}));
  const [asked, setAsked] = useState(0);
  const task = useTask();
  const may = useMay();
  const mayChange = may("operator");
  const events = useEvents(may("viewer", true) ? app.workloads.map((one) => one.workload_id) : []);
  useEffect(() => {
    let isHere = true;
    Promise.all(app.workloads.map(async ({ workload_id: id }) => [id, (await ask("GET", `/v1/workloads/${id}/versions`)).items])).then(
      (pairs) => isHere && setSeen({ lists: Object.fromEntries(pairs) }), (why) => isHere && setSeen((before) => ({ ...before, failure: why })));
    return () => { isHere = false; };
  }, [app.workloads.map((one) => `${one.workload_id} ${one.version} ${one.update?.phase} ${one.update?.failed}`).join()]);
  if (!lists) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const parts = app.workloads.flatMap((workload) => (lists[workload.workload_id] || []).map((version) => ({ workload, version })));
  const deployments = deploymentsOf(parts).map((one) => ({ ...one, ms: tookMs(one.parts, events) }));
  const current = deployments.find((one) => one.parts.some(({ version }) => version.is_current));
  const { targets } = wayBack(app, parts, asked);
  const rollBack = () => task.run("Rolling back ...", async () => {
    for (const { workload, version } of targets) await ask("POST", `/v1/workloads/${workload.workload_id}/rollback`, { version: version.version });
  });
  /** @param {typeof deployments[0]} deployment */
  const action = ({ at, parts: own }) => {
    const way = wayBack(app, parts, at);
    if (own.some(({ version }) => version.failure) || !way.targets.length) return null;
    if (way.lost.length) return html`<span class="quiet" title="That version of ${few(way.lost.map(ownName), 3)} is no longer kept">too old</span>`;
    return html`<button type="button" aria-label="Roll back to ${exactTime(at)}" onClick=${() => setAsked(at)}><${Icon} name="undo-2" />Roll back</button>`;
  };
  const latest = deployments[0]?.parts.map(({ workload, version }) => ({ workload_id: workload.workload_id, name: workload.name, version: version.version }));
  return html`<div>${latest && app.state !== "stopped" && html`<${Rollout} key=${JSON.stringify(latest)} name=${app.name} changes=${latest} tookMs=${deployments[0].ms} isPast />`}</div>
    <h2>History</h2>
    <div>${asked > 0 && html`<${Sure} key=${asked} yes="Roll back ${app.name}" close=${() => setAsked(0)} act=${rollBack}
      text="This deploys ${few(targets.map(({ workload, version }) => `version ${version.version} of ${ownName(workload)}${version.image ? ` (${shortImage(version.image)})` : ""}`), 6)} again. Volumes, secrets, tasks, domains, the backup schedule and the saved file are not rolled back." />`}
      <${Failure} why=${task.failure} /></div>
    <${Table} name="Deployments" columns=${["When", "Status", "Duration", "Who", "What changed", "Action"]}>
      ${deployments.map((one) => html`<tr key=${one.at}><th scope="row">${one.at ? html`<${Moment} ms=${one.at} />` : "–"}</th>
        ${cell("Status", resultOf(one.parts, one === current))}${cell("Duration", one.ms === null ? "–" : spoken(one.ms))}
        ${cell("Who", one.parts[0].version.by || "–")}${cell("", one.parts.map(changesOf), "text")}
        <td class="actions">${mayChange && action(one)}</td></tr>`)}<//>`;
}
