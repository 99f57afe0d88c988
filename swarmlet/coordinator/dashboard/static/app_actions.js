// @ts-check
// Start, Restart, Stop and Remove for a whole app or one device of a fleet, by the operations that the commands of these names call.
import { html, useState } from "./vendor/preact.js";
import { ask, Refusal } from "./wire.js";
import { counted, Failure, few, size, Sure, useAnswer, useMay, useTask } from "./parts.js";
import { liveReplicas, pageOf } from "./apps.js";
import { useFleetData } from "./fleet_data.js";
import { Icon } from "./icon.js";
import { modeOf } from "./work.js";

const ENDED = ["succeeded", "failed", "stopped"];
const part = encodeURIComponent;

/** @param {Workload} one */
const pathOf = (one) => `/v1/workloads/${one.workload_id}`;
/** @param {Workload} one */
const isActive = (one) => !ENDED.includes(one.state) && one.state !== "stopping";
/** A recovered workload stays "stopping" for as long as its lost node cannot confirm the stop. @param {Workload} one */
const hasStopped = (one) => one.state === "stopped"
  || (one.state === "stopping" && liveReplicas(one).every((replica) => replica.node_state === "down"));
/** @param {Workload} one */
const isService = (one) => !["batch", "cron"].includes(modeOf(one));

/** Returns the path that lists the volumes of an app or a device, without asking all devices of fleets. @param {App} app */
export const volumesPath = (app) => `/v1/volumes?${app.node ? `node=${part(app.node)}` : "fleets=false"}`;

/** @param {App} app @param {Volume[]} volumes */
export const volumesOf = (app, volumes) => volumes.filter((one) => (app.single ? !one.app && one.workload === app.name : one.app === app.name));

/** @param {App} app @param {"stop" | "restart"} action */
const change = (app, action) => ask("POST", `${app.single ? pathOf(app.workloads[0]) : `/v1/applications/${part(app.key)}`}/${action}`, {});

/**
 * Returns an offline node that has one of some volumes. If that copy stayed behind, it would become the app's data at its next deployment.
 * @param {Volume[]} volumes @param {object} silent
 */
const offlineNode = (volumes, silent) => volumes.find((one) => Object.hasOwn(silent, one.node) && !one.lost)?.node;

/** @param {App} app @param {boolean} withData */
async function remove(app, withData) {
  if (withData) {
    const { untilEnded } = await import("./deploying.js");
    const ended = await untilEnded((await ask("DELETE", `/v1/applications/${part(app.name)}/volumes`, {})).items[0], () => {});
    if (!ended) throw new Refusal({ what: "The coordinator restarted before the removal", next: "Try again" });
    if (ended.code) throw new Refusal({ code: ended.code, what: ended.stage, next: ended.fields.hint });
    return;
  }
  await ask("DELETE", `/v1/applications/${part(app.name)}`, {});
}

/** @param {{ app: App, removal: Task }} props */
export function AppActions({ app, removal }) {
  const [asking, setAsking] = useState("");
  const task = useTask();
  const isUnrestricted = useMay()("operator", true);
  const close = () => setAsking("");
  const isWholeFleet = app.fleet && !app.node;
  const canStart = (!app.node || (app.device && app.fleet?.state !== "stopped"))
    && app.workloads.some((one) => hasStopped(one) || (one.state === "failed" && isService(one)));
  const start = () => task.run("Starting ...", () => ask("POST", `/v1/applications/${part(app.node ? app.key : app.name)}/start`, {}));
  const restart = () => task.run("Restarting ...", () => change(app, "restart"));
  const where = app.node ? ` on ${app.node}` : app.fleet ? ` on ${counted(app.fleet.total, "device")}` : "";
  /** @param {boolean} withData */
  const removeApp = (withData) => removal.run(`Removing ${app.name} ...`, async () => {
    await remove(app, withData);
    location.hash = "#/apps";
  });
  /** @param {string} title @param {string} icon */
  const toggle = (title, icon, kind = "") => html`<button type="button" class=${kind} aria-expanded=${asking === title}
    onClick=${() => setAsking(asking === title ? "" : title)}><${Icon} name=${icon} />${title}</button>`;
  return html`<div class="tools actions"><span role="status" class="quiet">${task.busy}</span>
      ${canStart && html`<button type="button" class="primary" onClick=${start}><${Icon} name="play" />Start</button>`}
      ${!canStart && !app.node && html`<a class="button primary" href=${pageOf(app, "file")}><${Icon} name="rocket" />Update</a>`}
      ${app.workloads.filter(isActive).some(isService) && (isWholeFleet ? toggle("Restart", "rotate-cw")
    : html`<button type="button" onClick=${restart}><${Icon} name="rotate-cw" />Restart</button>`)}
      ${app.workloads.some(isActive) && toggle("Stop", "square")}${!app.node && toggle("Remove", "trash-2", "danger")}</div>
    <div class="whole">
      ${asking === "Restart" && html`<${Sure} yes="Restart ${app.name}${where}" close=${close} act=${restart}
        text="All services of ${app.name} will restart${where}, at the pace of a rollout." />`}
      ${asking === "Stop" && html`<${Sure} yes="Stop ${app.name}${where}" close=${close} act=${() => task.run("Stopping ...", () => change(app, "stop"))}
        text="All services of ${app.name} will stop${where}. Its data is kept, and you can start it again." />`}
      ${asking === "Remove" && html`<${app.fleet ? FleetRemoval : Removal} app=${app} close=${close} act=${removeApp} mayDelete=${isUnrestricted} />`}
      <${Failure} why=${task.failure || removal.failure} /></div>`;
}

/** @param {{ app: App, mayDelete: boolean, act: (withData: boolean) => void, close: () => void }} props */
function Removal({ app, mayDelete, act, close }) {
  const [found] = useAnswer(mayDelete && volumesPath(app));
  const [withData, setWithData] = useState(false);
  const volumes = volumesOf(app, found?.items || []).filter((one) => !one.folder);
  const offline = offlineNode(volumes, found?.silent);
  const total = size(volumes.reduce((sum, one) => sum + one.size, 0));
  const names = few(volumes.map((one) => `${one.service || one.workload}/${one.name} on ${one.node}`), 5);
  return html`<${Sure} yes=${withData ? `Remove ${app.name} and delete ${total}` : `Remove ${app.name}`} close=${close} act=${() => act(withData)}
    text="${app.name} will be stopped and removed. Backups and host folders are kept.">
    ${volumes.length > 0 && html`<p><label><input type="checkbox" checked=${withData} disabled=${Boolean(offline)} onChange=${() => setWithData(!withData)} />
      Also permanently delete ${total} of data in ${counted(volumes.length, "volume")}: ${names}</label></p>`}
    ${offline && html`<p class="warn">The data cannot be deleted now, because ${offline} has a copy and is offline.
      Start ${offline}, or <a href="#/nodes/${part(offline)}">remove the node ${offline}</a> first if it will not come back.</p>`}<//>`;
}

/** @param {{ app: App, act: (withData: boolean) => void, close: () => void }} props */
function FleetRemoval({ app, act, close }) {
  const devices = useFleetData(app.name) || [];
  const [isTicked, setTicked] = useState(false);
  const offline = devices.filter((one) => one.is_offline && !one.is_lost).map((one) => one.node);
  const withData = isTicked && !offline.length;
  return html`<${Sure} yes=${withData ? `Remove ${app.name} and delete its data` : `Remove ${app.name}`} close=${close} act=${() => act(withData)}
    text="${app.name} will be stopped and removed on all its devices. Backups and host folders are kept.">
    ${devices.length > 0 && html`<p><label><input type="checkbox" checked=${withData} disabled=${offline.length > 0} onChange=${() => setTicked(!isTicked)} />
      Also permanently delete its volumes on ${counted(devices.length, "device")}</label></p>`}
    ${offline.length > 0 && html`<p class="warn">The data cannot be deleted now, because ${few(offline, 5)} ${offline.length > 1 ? "are" : "is"} offline.</p>`}<//>`;
}
