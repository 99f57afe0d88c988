// @ts-check
// The backups of an app, or of one device of a fleet: its schedule, a backup right now, and the list with Restore and Download.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask, askFile, Refusal } from "./wire.js";
import { cell, counted, Empty, Failure, few, Loading, Moment, saveAs, size, State, Table, useAnswer, useSome, useTask } from "./parts.js";
import { volumesOf, volumesPath } from "./app_actions.js";
import { Restore, timeOf } from "./backups.js";
import { useFileChange } from "./file_change.js";
import { Icon } from "./icon.js";
import { isAbout, NoFolder, placesOf, useTransfers } from "./transfers.js";

const SHOWN = 30;
// A folder that more nodes share is one that the devices of a fleet have, and is read only where the app's backups are likely.
const MOST_SHARING = 20;
// The folder in which a device of a fleet keeps its last backup before a deployment.
const BEFORE_DEPLOY = "before-deploy";
const REFRESH_MS = 30000;
/** @type {Record<string, string>} */
const SCHEDULES = { "0 * * * *": "Every hour", "0 4 * * *": "Every night at 04:00", "0 4 * * 0": "Every Sunday at 04:00" };
const part = encodeURIComponent;

/** @typedef {{ folder: string, node: string }} Place */
/** @typedef {Backup & { place: Place }} Found */

/**
 * Returns an app's backups in some folders, the newest first, and the folders that could not be read.
 * @param {string} name the app's name in backups @param {[string, Place][]} places @param {number} turn
 */
function useBackups(name, places, turn) {
  // Each folder's backups appear as soon as it answers: a node that has just failed takes long to time out.
  const [lists, setLists] = useState(/** @type {Record<string, Found[] | null>} */ ({}));
  useEffect(() => {
    let isHere = true;
    const load = () => places.forEach(async ([title, place]) => {
      const list = await ask("GET", `/v1/folders/${part(place.folder)}/backups?node=${part(place.node)}`).then(
        ({ items }) => items.filter((/** @type {Backup} */ one) => one.app === name).map((/** @type {Backup} */ one) => ({ ...one, place })),
        () => (place.folder === BEFORE_DEPLOY ? [] : null));
      if (isHere) setLists((before) => ({ ...before, [title]: list }));
    });
    load();
    const timer = setInterval(() => document.hidden || load(), REFRESH_MS);
    return () => { isHere = false; clearInterval(timer); };
  }, [name, places.map(([title]) => title).join(), turn]);
  const titles = places.map(([title]) => title);
  return {
    backups: titles.flatMap((title) => lists[title] || []).sort((a, b) => b.made_ms - a.made_ms),
    unread: titles.filter((title) => lists[title] === null),
    isLoading: titles.some((title) => lists[title] === undefined),
  };
}

/**
 * Returns the transfers that were begun on this page, and the app's last one if it still runs or has failed, as a scheduled backup may.
 * @param {App} app @param {{ id: string, ended: boolean, code: string, name: string, workloads: string[] }[]} all @param {string[]} begun
 */
function notable(app, all, begun) {
  const last = all.filter((one) => isAbout(app, one)).pop();
  return all.filter((one) => begun.includes(one.id) || (one === last && (!one.ended || one.code)));
}

/** @param {Found} backup */
async function download({ name, size: bytes, place }) {
  const file = await askFile(`/v1/folders/${part(place.folder)}/backups/${part(name)}?node=${part(place.node)}`);
  if (file.size !== bytes) throw new Refusal({ what: `The download of ${name} was incomplete`, unchanged: "No file was saved" });
  saveAs(name, file);
}

/** @param {{ app: App }} props */
export function AppBackups({ app }) {
  const [folders, failure] = useAnswer("/v1/folders");
  const [volumes, , askVolumes] = useAnswer(volumesPath(app));
  const [turn, setTurn] = useState(0);
  const [begun, setBegun] = useState(/** @type {string[]} */ ([]));
  const [transfers, askTransfers] = useTransfers(() => { askVolumes(); setTurn((before) => before + 1); }, (all) => notable(app, all, begun));
  useEffect(() => {
    const timer = setInterval(() => document.hidden || askTransfers(), REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  const [asked, setAsked] = useState(/** @type {Found | null} */ (null));
  const task = useTask();
  const [change, confirmation] = useFileChange(app);
  const own = volumesOf(app, volumes?.items || []);
  const policy = app.workloads.map((one) => one.spec.backup).find((one) => one?.schedule);
  const likely = [policy?.node, ...own.map((one) => one.node)];
  /** @type {{ name: string, nodes: string[] }[]} */
  const shared = [...(folders?.items || []), ...(app.node ? [{ name: BEFORE_DEPLOY, nodes: [app.node] }] : [])];
  const read = shared.map((one) => (one.nodes.length > MOST_SHARING ? { ...one, nodes: one.nodes.filter((node) => likely.includes(node)) } : one));
  const seen = useBackups(own[0]?.backup_name || (app.node ? `${app.name}-${app.node}` : app.name), placesOf(read), turn);
  const [shown, more] = useSome(seen.backups, SHOWN);
  if (!folders) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  /** @type {[string, Place][]} */
  const places = placesOf(folders.items.filter((/** @type {{ read_only: boolean }} */ one) => !one.read_only));
  /** @param {{ items: { id: string }[] }} answer */
  const follow = ({ items }) => { setBegun((before) => [...before, ...items.map(({ id }) => id)]); askTransfers(); setTurn(turn + 1); };
  /** @param {Place} place */
  const backUp = (place) => task.run("Starting the backup ...", async () => follow(await ask("POST", `/v1/backups/${part(app.node ? app.key : app.name)}`, place)));
  /** @param {Found} one */
  const row = (one) => html`<tr key="${one.place.node}/${one.place.folder}/${one.name}"><th scope="row">${timeOf(one)} <${Moment} ms=${one.made_ms} /></th>
    ${cell("Status", html`<${State} of=${one.verified ? "succeeded" : "idle"} words=${one.verified ? "verified" : "stored"} />`)}
    ${cell("Size", size(one.size))}${cell("Folder", `${one.place.folder} on ${one.place.node}`)}
    <td class="actions"><button type="button" aria-label="Restore the backup of ${timeOf(one)}" disabled=${!volumes} onClick=${() => setAsked(one)}><${Icon} name="undo-2" />Restore</button>
      <button type="button" aria-label="Download the backup of ${timeOf(one)}"
        onClick=${() => task.run(`Downloading ${size(one.size)} ...`, () => download(one))}><${Icon} name="download" />Download</button></td></tr>`;
  return html`<div>${!volumes && html`<${Loading} />`}${volumes && own.length === 0 && html`<p class="panel">This app has no volumes, so there is nothing to back up.</p>`}
      ${own.length > 0 && (places.length ? html`<${app.node ? DeviceBackup : Schedule} key=${JSON.stringify(policy)} app=${app} policy=${policy} places=${places} volumes=${own} backUp=${backUp} change=${change} />`
    : html`<div class="panel notice"><${NoFolder} /></div>`)}</div>
    ${confirmation}
    <div class="heading"><h2>Backups</h2><span role="status" class="quiet">${task.busy}</span></div>
    <div><${Failure} why=${task.failure} /></div>${transfers}
    <div>${asked && html`<${Restore} key=${asked.name} backup=${{ ...asked, path: `/v1/backups/${part(asked.name)}/restore` }} present=${own}
      begun=${follow} close=${() => setAsked(null)} />`}</div>
    <div>${seen.unread.length > 0 && html`<p class="warn">This list may be incomplete, because ${few(seen.unread, 3)} cannot be read now.</p>`}
      ${shown.length ? html`<${Table} name="Backups" columns=${["Created", "Status", "Size", "Folder", "Action"]}>${shown.map(row)}<//>${more}
        <p class="quiet">Backups are not encrypted, and contain any passwords in the app's environment.</p>`
    : !seen.isLoading && html`<${Empty} icon="archive" title="No backups yet">${app.node ? "A backup has the volumes of this device."
    : "A backup has the app's volumes and its settings, and can be restored on any node."}<//>`}</div>`;
}

/** The schedule belongs to the whole fleet. @param {{ app: App, places: [string, Place][], backUp: (place: Place) => void }} props */
function DeviceBackup({ app, places, backUp }) {
  const [title, setTitle] = useState((places.find(([, place]) => place.node !== app.node) || places[0])[0]);
  const [, place] = places.find(([one]) => one === title) || places[0];
  return html`<div class="panel fields"><label>Folder <select value=${title} onChange=${(/** @type {FieldEvent} */ event) => setTitle(event.target.value)}>
      ${places.map(([one]) => html`<option key=${one} value=${one}>${one}</option>`)}</select></label>
    <button type="button" onClick=${() => backUp(place)}><${Icon} name="archive" />Back up now</button>
    <a class="button" href="#/apps/${part(app.name)}/backups">Schedule of the fleet</a></div>`;
}

/**
 * @param {{ app: App, policy?: BackupPolicy, places: [string, Place][], volumes: { node: string, leftover?: boolean }[], backUp: (place: Place) => void,
 *   change: (edit: object, byHand: string) => void }} props
 */
export function Schedule({ app, policy, places, volumes, backUp, change }) {
  const homes = new Set(volumes.filter((one) => !one.leftover).map((one) => one.node));
  const usual = places.find(([, place]) => (policy ? place.folder === policy.folder && [place.node, undefined].includes(policy.node) : !homes.has(place.node)));
  const [title, setTitle] = useState((usual || places[0])[0]);
  const [schedule, setSchedule] = useState(policy?.schedule || "0 4 * * *");
  const [isCustom, setCustom] = useState(!Object.hasOwn(SCHEDULES, schedule));
  const [, place] = places.find(([one]) => one === title) || places[0];
  const isStopped = app.state === "stopped";
  const timezone = policy ? policy.timezone || "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone;
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const submit = (event) => {
    event.preventDefault();
    const backup = { schedule: schedule.trim(), timezone, ...place, keep: Number(new FormData(event.target).get("keep")) };
    change({ backup }, `add  x-backup: ${JSON.stringify(backup)}  at the top of your file`);
  };
  /** @param {FieldEvent} event */
  const choose = ({ target: { value } }) => { setCustom(!value); if (value) setSchedule(value); };
  return html`<div class="heading"><div class="tools"><h2>Schedule</h2><${State} of=${policy && !isStopped ? "running" : "ailing"} words=${!policy ? "off" : isStopped ? "paused" : "on"} /></div>
      <button type="button" onClick=${() => backUp(place)}><${Icon} name="archive" />Back up now</button></div>
    <form class="panel" aria-label="Backup schedule" onSubmit=${submit}>
      <p>${policy ? `${SCHEDULES[policy.schedule] || `On the cron schedule ${policy.schedule}`} (${timezone}), keeping the last ${counted(policy.keep || 7, "backup")}${app.fleet ? " of each device" : ""}. Older ones, including those that you made by hand, are deleted after a scheduled backup.`
    : `${app.name} is not backed up automatically. Times are in ${timezone}.`}</p>
      <div class="fields"><label>How often <select value=${isCustom ? "" : schedule} onChange=${choose}>
          ${Object.entries(SCHEDULES).map(([times, words]) => html`<option value=${times}>${words}</option>`)}<option value="">Custom</option></select></label>
        ${isCustom && html`<label>Cron schedule <input required value=${schedule} spellcheck=${false}
          onInput=${(/** @type {FieldEvent} */ event) => setSchedule(event.target.value)} /></label>`}
        <label>Folder <select value=${title} onChange=${(/** @type {FieldEvent} */ event) => setTitle(event.target.value)}>
          ${places.map(([one]) => html`<option key=${one} value=${one}>${one}</option>`)}</select></label>
        <label>Backups to keep <input name="keep" type="number" min="1" max="1000" required defaultValue=${policy?.keep || 7} /></label>
        <button class="primary" disabled=${isStopped}>Save schedule</button>
        ${isStopped && html`<span class="quiet">While ${app.name} is stopped, no scheduled backup runs and the schedule cannot be changed.</span>`}
        ${policy && !isStopped && html`<button type="button" onClick=${() => change({ backup: null }, "remove the schedule from x-backup in your file")}>Turn off</button>`}</div>
      ${homes.has(place.node) && html`<p class="warn">${place.node} also has this app's data. If that node is lost, so are these backups.</p>`}</form>`;
}
