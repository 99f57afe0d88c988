// @ts-check
// The list of apps, stopped ones too, with problems first.
import { html } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { counted, Empty, Failure, few, inOrder, Loading, look, shortImage, State, Tabs, useMay, useSome } from "./parts.js";
import { describeFleet, fleetState } from "./fleets.js";
import { Icon } from "./icon.js";
import { Find, found } from "./search.js";
import { Links, modeOf, OVER, stateOf } from "./work.js";

const SHOWN = 50;
const TONES = ["bad", "warn", "busy", "good", "calm"];

/** @param {{ key: string }} app */
export const pageOf = (app, tab = "") => `#/apps/${encodeURIComponent(app.key).replace("%40", "@")}${tab && `/${tab}`}`;

/** @param {Workload} one */
export const ownName = (one) => one.name.slice(one.name.lastIndexOf("/") + 1).split("@")[0];

/** Returns the state of an app. A running app is not green while it lacks a replica or is being updated. @param {App} app */
export function appState(app) {
  if (app.node) return app.device?.state || "stopped";
  if (app.fleet && !["stopping", "stopped"].includes(app.state)) return fleetState(app.fleet);
  if (!["running", "starting"].includes(app.state)) return app.state;
  const states = app.workloads.map((one) => (one.down && modeOf(one) === "cron" ? "ailing" : stateOf(one)));
  return ["down", "ailing", "updating"].find((state) => states.includes(state)) || app.state;
}

/** Returns the replicas of a workload that have not ended. @param {Workload} one */
export const liveReplicas = (one) => one.assignments.filter((replica) => !OVER.includes(replica.state));

/** @param {Workload[]} workloads */
export const nodesOf = (workloads) => [...new Set(workloads.flatMap(liveReplicas).map((replica) => replica.node))].sort(inOrder);

/** Returns the apps with problems first; `apps` is null until they are known. */
export function useApps() {
  const { rows, failure } = useTopic("apps");
  /** @param {App} app */
  const rank = (app) => TONES.indexOf(look(appState(app))[0]);
  /** @type {App[] | null} */
  const apps = rows && [...rows.values()].sort((a, b) => rank(a) - rank(b) || inOrder(a.name, b.name));
  return { apps, failure };
}

/** Marks an app whose last update failed, even if that problem was dismissed. @param {{ app: App, problems: Problem[] }} props */
export function FailedUpdate({ app, problems }) {
  const failed = problems.filter(({ kind }) => kind === "update-failed").flatMap(({ workloads }) => workloads.map((one) => one.workload_id));
  return (app.fleet ? !app.node && Boolean(app.fleet.failure) : app.workloads.some((one) => failed.includes(one.workload_id)))
    && html`<a class="mark warn" href=${pageOf(app, "deployments")}><${Icon} name="triangle-alert" />last update failed</a>`;
}

/** @param {{ current: string }} props */
export function AppsHeading({ current }) {
  const may = useMay();
  return html`<div class="heading"><h1>Apps</h1>${may("operator") && html`<${DeployButton} />`}</div>
    <${Tabs} page="" name="Apps" current=${current} of=${[["apps", "Apps"], ["workloads", "Services and tasks"]]} />`;
}

export const DeployButton = () => html`<a class="button primary" href="#/run/file"><${Icon} name="plus" />Deploy an app</a>`;

/** @param {{ query: Record<string, string> }} props */
export function Apps({ query }) {
  const { apps, failure } = useApps();
  const problems = [...(useTopic("problems").rows?.values() || [])];
  if (!apps && !failure) return html`<${Loading} />`;
  /** @param {App} app */
  const describe = (app) => `${app.name} ${app.fleet ? "fleet" : ""} state:${appState(app)} ${nodesOf(app.workloads).map((name) => `node:${name}`).join(" ")}
    ${app.workloads.map((one) => `${one.name} image:${one.spec.image || ""}`).join(" ")}`;
  const list = found(apps || [], query.find, describe);
  return html`<${AppsHeading} current="apps" />
    ${failure ? html`<${Failure} why=${failure} />`
    : !apps?.length ? html`<${Empty} icon="boxes" title="No apps yet">Paste a Compose file or a docker run command to deploy your first app.<//>`
    : html`<div class="tools filters"><${Find} value=${query.find} example="shop nginx down" /></div>
      ${list.length ? html`<${AppRows} list=${list} problems=${problems} />` : html`<p class="quiet">No app matches your search</p>`}`}`;
}

/** @param {{ list: App[], problems: Problem[], most?: number }} props */
export function AppRows({ list, problems, most = SHOWN }) {
  const [shown, more] = useSome(list, most);
  return html`<ul class="rows apps" aria-label="Apps">${shown.map((/** @type {App} */ app) => html`<${Row} key=${app.key} app=${app} problems=${problems} />`)}</ul>${more}`;
}

/** @param {{ app: App, problems: Problem[] }} props */
function Row({ app, problems }) {
  const [first] = app.workloads;
  const nodes = nodesOf(app.workloads);
  const what = app.workloads.length > 1 ? counted(app.workloads.length, "service") : shortImage(first.spec.image) || "command";
  const summary = app.fleet ? describeFleet(app.fleet) : app.reason;
  const reachable = app.workloads.find((one) => one.running && one.links?.some(({ url }) => url.startsWith("http")));
  return html`<li><span class="badge ${look(appState(app))[0]}"><${Icon} name=${app.workloads.length > 1 ? "boxes" : "box"} /></span>
    <div><a href=${pageOf(app)}><strong>${app.name}</strong></a> <${FailedUpdate} app=${app} problems=${problems} />
      <p class="quiet clipped" title=${summary}>${summary || `${what}${nodes.length ? ` on ${few(nodes, 3)}` : ""}`}</p></div>
    <${State} of=${appState(app)} />
    <span class="tools">${reachable && html`<${Links} of=${reachable} most=${1} />`}</span></li>`;
}
