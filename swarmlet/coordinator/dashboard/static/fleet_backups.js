// @ts-check
// The backups of a fleet: its schedule, a backup of all devices right now, and the last one of each.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { counted, Failure, few, Loading, useAnswer, useTask } from "./parts.js";
import { Schedule } from "./app_backups.js";
import { untilEnded } from "./deploying.js";
import { useFileChange } from "./file_change.js";
import { FleetData, useFleetData } from "./fleet_data.js";
import { Find, found } from "./search.js";
import { NoFolder, placesOf } from "./transfers.js";

const SHOWN = 25;
// Devices that send their data at the same time.
const AT_ONCE = 4;
const NAMED = 5;

/** Backs up one device; returns why that has failed, if it has. @param {DeviceData} device @param {object} place @returns {Promise<string>} */
async function backUpDevice({ key }, place) {
  try {
    const job = await untilEnded((await ask("POST", `/v1/backups/${encodeURIComponent(key)}`, place)).items[0], () => {});
    return !job ? "the coordinator has restarted" : job.code && (job.fields.detail || job.stage);
  } catch (why) { return /** @type {Refused} */ (why).what; }
}

/** Returns what backs up the devices that are online, and its progress. It begins no more backups once the page is left. @param {DeviceData[]} devices */
function useBackupOfAll(devices) {
  const [seen, setSeen] = useState(/** @type {{ total: number, done: number, offline: string[], failed: string[] } | null} */ (null));
  const task = useTask();
  const isHere = useRef(true);
  useEffect(() => () => { isHere.current = false; }, []);
  /** @param {object} place */
  const backUp = (place) => task.run("Keep this page open until the backup has ended.", async () => {
    const left = devices.filter((one) => !one.is_offline);
    const result = { total: devices.length, done: 0, offline: devices.filter((one) => one.is_offline).map((one) => one.node), failed: /** @type {string[]} */ ([]) };
    setSeen({ ...result });
    await Promise.all(Array.from({ length: AT_ONCE }, async () => {
      for (let device = left.shift(); device && isHere.current; device = left.shift()) {
        const why = await backUpDevice(device, place);
        if (why) result.failed.push(`${device.node}: ${why}`);
        else result.done++;
        setSeen({ ...result });
      }
    }));
  });
  const progress = seen && html`<div class="panel confirm" role="status"><p><strong>${seen.done} of ${counted(seen.total, "device is", "devices are")} backed up</strong>
      ${seen.offline.length > 0 && `; ${few(seen.offline, NAMED)} ${seen.offline.length > 1 ? "are" : "is"} offline`}</p>
    ${task.busy && html`<label class="progress"><span class="quiet">${task.busy}</span>
      <progress max=${seen.total - seen.offline.length} value=${seen.done + seen.failed.length}></progress></label>`}
    ${seen.failed.slice(0, NAMED).map((text) => html`<p class="bad">${text}</p>`)}
    ${seen.failed.length > NAMED && html`<p class="bad">${counted(seen.failed.length - NAMED, "more device has", "more devices have")} failed</p>`}</div>`;
  return { backUp, progress };
}

/** @param {{ app: App, query: Record<string, string> }} props */
export function FleetBackups({ app, query }) {
  const [folders, failure] = useAnswer("/v1/folders");
  const devices = useFleetData(app.name);
  const [change, confirmation] = useFileChange(app);
  const { backUp, progress } = useBackupOfAll(devices || []);
  if (!folders || !devices) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  if (!devices.length) return html`<p class="panel">No device has a volume of this app, so there is nothing to back up.</p>`;
  const places = placesOf(folders.items.filter((/** @type {{ read_only: boolean }} */ one) => !one.read_only));
  const policy = app.workloads.map((one) => one.spec.backup).find((one) => one?.schedule);
  const list = found(devices, query.find, (/** @type {DeviceData} */ one) => one.node);
  return html`<div>${places.length ? html`<${Schedule} key=${JSON.stringify(policy)} app=${app} policy=${policy} places=${places} volumes=${devices}
      backUp=${backUp} change=${change} />` : html`<div class="panel notice"><${NoFolder} /></div>`}</div>
    ${confirmation}<div>${progress}</div>
    <h2>Devices <span class="quiet">${devices.length}</span></h2>
    <div class="tools filters" hidden=${devices.length <= SHOWN && !query.find}><${Find} value=${query.find} example="shop12" /></div>
    <div>${list.length ? html`<${FleetData} app=${app.name} list=${list} most=${SHOWN} hasBackups />` : html`<p class="quiet">No device matches your search</p>`}</div>
    <p class="quiet">Each device has its own backups. To restore or download one, click Backups in its row.</p>`;
}
