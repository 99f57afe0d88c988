// @ts-check
// Start, Restart, Stop and Remove for a whole app, by the operations that the commands of these names call.
import { html, useState } from "./vendor/preact.js";
import { ask, Refusal } from "./wire.js";
import { counted, Failure, few, size, Sure, useAnswer, useMay, useTask } from "./parts.js";
import { liveReplicas, pageOf } from "./apps.js";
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

/** @param {App} app @param {Volume[]} volumes */
export const volumesOf = (app, volumes) => volumes.filter((one) => (app.single ? !one.app && one.workload === app.name : one.app === app.name));

/** @param {App} app @param {"stop" | "restart"} action */
const change = (app, action) => ask("POST", `${app.single ? pathOf(app.workloads[0]) : `/v1/applications/${part(app.name)}`}/${action}`, {});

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
  const canStart = app.workloads.some((one) => hasStopped(one) || (one.state === "failed" && isService(one)));
  const start = () => task.run("Starting ...", () => ask("POST", `/v1/applications/${part(app.name)}/start`, {}));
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
      ${!canStart && html`<a class="button primary" href=${pageOf(app, "file")}><${Icon} name="rocket" />Update</a>`}
      ${app.workloads.filter(isActive).some(isService) && html`<button type="button"
        onClick=${() => task.run("Restarting ...", () => change(app, "restart"))}><${Icon} name="rotate-cw" />Restart</button>`}
      ${app.workloads.some(isActive) && toggle("Stop", "square")}${toggle("Remove", "trash-2", "danger")}</div>
    <div class="whole">
      ${asking === "Stop" && html`<${Sure} yes="Stop ${app.name}" close=${close} act=${() => task.run("Stopping ...", () => change(app, "stop"))}
        text="All services of ${app.name} will stop. Its data is kept, and you can start it again." />`}
      ${asking === "Remove" && html`<${Removal} app=${app} close=${close} act=${removeApp} mayDelete=${isUnrestricted} />`}
      <${Failure} why=${task.failure || removal.failure} /></div>`;
}

/** @param {{ app: App, mayDelete: boolean, act: (withData: boolean) => void, close: () => void }} props */
function Removal({ app, mayDelete, act, close }) {
  const [found] = useAnswer(mayDelete && "/v1/volumes");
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
