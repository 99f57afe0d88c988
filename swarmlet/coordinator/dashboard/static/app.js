// @ts-check
// The page of an app, of a fleet or of one device of a fleet: its state and actions at the top, and its tabs.
import { html, useEffect } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { counted, Failure, few, lazy, Loading, look, Moment, State, Tabs, useMay, useTask } from "./parts.js";
import { AppActions } from "./app_actions.js";
import { Overview } from "./app_overview.js";
import { appState, FailedUpdate, nodesOf, ownName, pageOf } from "./apps.js";
import { Icon } from "./icon.js";
import { Logs } from "./logs.js";
import { Problems } from "./problems.js";
import { Links } from "./work.js";

const Deploy = lazy(() => import("./deploy.js"), "Deploy");

/** @param {{ app: App, query: Record<string, string> }} props */
const AppLogs = ({ app, query }) => html`<${Logs} name=${app.node ? app.key : app.name} chosen=${query.service} isTall
  sources=${app.workloads.map((one) => ({ id: one.workload_id, name: ownName(one), replicas: one.wanted }))} />`;

/** @param {{ app: App }} props */
const File = ({ app }) => html`<${Deploy} query=${{ edit: app.workloads[0].workload_id }} app=${app} />`;

/** @typedef {{ word: string, title: string, icon: string, Page: unknown, role?: string }} Tab */
/** @type {Tab[]} */
const TABS = [
  { word: "", title: "Overview", icon: "layout-dashboard", Page: Overview },
  { word: "logs", title: "Logs", icon: "scroll-text", Page: AppLogs },
  { word: "file", title: "File", icon: "file-code", Page: File, role: "operator" },
  { word: "deployments", title: "Deployments", icon: "history", Page: lazy(() => import("./app_deployments.js"), "Deployments") },
  { word: "domains", title: "Domains", icon: "globe", Page: lazy(() => import("./app_domains.js"), "Domains") },
  { word: "backups", title: "Backups", icon: "archive", Page: lazy(() => import("./app_backups.js"), "AppBackups"), role: "admin" },
];
const [OVERVIEW, LOGS, FILE, DEPLOYMENTS, , BACKUPS] = TABS;
const REVISIONS = { ...DEPLOYMENTS, title: "Revisions", Page: lazy(() => import("./fleet_revisions.js"), "FleetRevisions") };
// A fleet has no domains, and only its devices have logs.
const FLEET_TABS = [
  { ...OVERVIEW, Page: lazy(() => import("./fleet_overview.js"), "FleetOverview") }, FILE, REVISIONS,
  { ...BACKUPS, Page: lazy(() => import("./fleet_backups.js"), "FleetBackups") },
];
const DEVICE_TABS = [
  { ...OVERVIEW, Page: lazy(() => import("./device_overview.js"), "DeviceOverview") }, LOGS, REVISIONS, BACKUPS,
];

/** Returns the problems of an app. That of a fleet's rollout is on its page already. @param {App} app @param {Problem[]} known */
function problemsOf(app, known) {
  if (app.fleet) return app.node ? [] : known.filter(({ fleet, kind }) => fleet === app.name && kind !== "work-failed");
  const ids = new Set(app.workloads.map((one) => one.workload_id));
  return known.filter(({ workloads }) => workloads.some((one) => ids.has(one.workload_id)));
}

/** @param {{ app: App }} props */
function Place({ app }) {
  if (app.node) return html` on the node <a href="#/nodes/${encodeURIComponent(app.node)}">${app.node}</a>`;
  const nodes = nodesOf(app.workloads);
  return app.fleet ? ` on ${app.fleet.total === 1 ? "" : "each of "}${counted(app.fleet.total, "device")}` : nodes.length > 0 && ` on ${few(nodes, 4)}`;
}

/** @param {{ path: string[], query: Record<string, string> }} props */
export function AppPage({ path: [key, word = ""], query }) {
  const { rows, failure } = useTopic("app", key);
  /** @type {Problem[]} */
  const known = [...(useTopic("problems").rows?.values() || [])];
  const may = useMay();
  const removal = useTask(); // it outlasts the app
  /** @type {App | undefined} */
  const app = [...(rows?.values() || [])][0];
  useEffect(() => { if (app && !app.node) document.title = document.title.replace(key, app.name); }, [app?.name, word]);
  if (removal.busy) return html`<${Crumbs} /><h1>${removal.busy}</h1>`;
  if (failure) return html`<${Crumbs} /><h1>${key}</h1><${Failure} why=${removal.failure || failure} />`;
  if (!app) return html`<${Loading} />`;
  const tabs = (app.node ? DEVICE_TABS : app.fleet ? FLEET_TABS : TABS).filter(({ role }) => !role || may(role, Boolean(app.fleet)));
  const tab = tabs.find((one) => one.word === word) || tabs[0];
  const problems = problemsOf(app, known);
  const changed = app.fleet && !app.node ? 0 : Math.max(0, ...app.workloads.map((one) => one.update?.since_ms || one.created_ms));
  return html`<${Crumbs} fleet=${app.node && app.name} />
    <div class="app-head"><span class="badge ${look(appState(app))[0]}"><${Icon} name=${app.workloads.length > 1 ? "boxes" : "box"} /></span>
      <div><div class="tools"><h1>${app.name}${app.node && ` on ${app.node}`}</h1><${State} of=${appState(app)} /><${FailedUpdate} app=${app} problems=${problems} /></div>
        <p class="quiet">${counted(app.workloads.length, "service")}<${Place} app=${app} />${changed > 0 && html` · last change <${Moment} ms=${changed} />`}</p>
        <div class="tools links">${app.workloads.map((one) => html`<${Links} key=${one.workload_id} of=${one} />`)}</div></div>
      ${may("operator", Boolean(app.fleet && !app.node)) && html`<${AppActions} app=${app} removal=${removal} />`}</div>
    <div class="notes"><${Problems} list=${problems} />
      ${problems.length === 0 && !app.fleet && app.reason && html`<p class="panel">${app.reason}</p>`}</div>
    <${Tabs} page=${pageOf(app).slice(2)} name=${app.name} current=${tab.word} of=${tabs.map((one) => [one.word, one.title, one.icon])} />
    <div><${tab.Page} key=${tab.word} app=${app} query=${query} /></div>`;
}

/** @param {{ fleet?: string }} props */
const Crumbs = ({ fleet }) => html`<p class="crumbs"><a href="#/apps">Apps</a><${Icon} name="chevron-right" />
  ${fleet && html`<a href=${pageOf({ key: fleet })}>${fleet}</a><${Icon} name="chevron-right" />`}</p>`;
