// The first page: the problems and totals, then the apps beside the nodes.
import { html } from "./vendor/preact.js";
import { useIsLive, useTopic } from "./wire.js";
import { Bar, counted, Failure, Loading, look, mood, percent, size, useCluster, useMay } from "./parts.js";
import { AppRows, appState, DeployButton, useApps } from "./apps.js";
import { MOST_CARDS, NodeList } from "./nodes.js";
import { RecentEvents } from "./events.js";
import { Icon } from "./icon.js";
import { Problems } from "./problems.js";

const SHOWN_APPS = 12;

/** Returns the topics that the pages about nodes need. */
function useNodes(query) {
  const cluster = useCluster();
  const count = Object.values(cluster?.nodes || {}).reduce((sum, n) => sum + n, 0);
  // The map shows only states, and the loads of many nodes change all the time.
  const nodes = useTopic(cluster && (count > MOST_CARDS && !query.table ? "node-states" : "nodes"));
  const workloads = useTopic("workloads");
  const problems = useTopic("problems");
  return {
    failure: nodes.failure || workloads.failure, isKnown: nodes.rows && workloads.rows && (problems.rows || problems.failure),
    nodes: nodes.rows, work: [...(workloads.rows?.values() || [])], problems: [...(problems.rows?.values() || [])], noProblems: problems.failure,
  };
}

function JoinRequests() {
  const asking = [...(useTopic("pairings").rows?.values() || [])].filter((one) => one.state === "pending");
  return asking.length > 0 && html`<p class="panel notice"><a href="#/waiting">
    ${counted(asking.length, "device is", "devices are")} waiting for approval</a></p>`;
}

export function Nodes({ query }) {
  const { failure, isKnown, nodes, work, problems } = useNodes(query);
  if (failure) return html`<h1>Nodes</h1><${Failure} why=${failure} />`;
  if (!isKnown) return html`<${Loading} />`;
  return html`<${NodeList} nodes=${nodes} work=${work} problems=${problems} query=${query} isPage />
    <${JoinRequests} />`;
}

export function Home({ query }) {
  const { failure, isKnown, nodes, work, problems, noProblems } = useNodes(query);
  const { apps, failure: noApps } = useApps();
  const isLive = useIsLive();
  const may = useMay();
  if (failure) return html`<h1>Overview</h1><${Failure} why=${failure} />`;
  if (!isKnown || !(apps || noApps)) return html`<${Loading} />`;
  const open = problems.filter((one) => !one.dismissed_by);
  const [title, tone, icon] = !isLive ? ["Status unknown", "warn", "circle-question-mark"] : noProblems ? ["Overview"]
    : open.length ? [counted(open.length, "problem"), open.some((one) => one.is_critical) ? "bad" : "warn", "triangle-alert"]
    : nodes.size ? ["No problems", "good", "circle-check"] : ["Welcome"];
  const isEmpty = work.length === 0 && !apps?.length;
  // The events fill the shorter column: two cards of nodes are as high as two apps, and a row of the map has about 16 nodes.
  const isLeft = Math.min(apps?.length || 0, SHOWN_APPS) <= (nodes.size > MOST_CARDS ? nodes.size / 32 : nodes.size);
  const events = may("viewer", true) && !isEmpty && html`<${RecentEvents} />`;
  return html`<div class="heading"><h1 aria-live="polite">${icon && html`<span class=${tone}><${Icon} name=${icon} /></span>`}${title}</h1>
      ${may("operator") && html`<${DeployButton} />`}</div>
    <div><${Failure} why=${noProblems} /><${JoinRequests} /><${Problems} list=${problems} /></div>
    <div>${nodes.size > 0 && html`<${Totals} apps=${apps || []} nodes=${[...nodes.values()]} work=${work} />`}</div>
    <div>${isEmpty && html`<${FirstSteps} hasNodes=${nodes.size > 0} />`}</div>
    <div class="columns">
      ${!isEmpty && html`<section aria-labelledby="apps" class="wider">
        <div class="heading"><h2 id="apps">Apps <span class="quiet">${apps?.length}</span></h2><a href="#/workloads">Services and tasks</a></div>
        ${noApps ? html`<${Failure} why=${noApps} />` : apps.length ? html`<${AppRows} list=${apps} problems=${problems} most=${SHOWN_APPS} />`
    : html`<p class="panel quiet">Only tasks are running</p>`}
        ${isLeft && events}</section>`}
      ${nodes.size > 0 && html`<${NodeList} nodes=${nodes} work=${work} problems=${problems} query=${query}>${!isLeft && events}<//>`}
    </div>`;
}

function Totals({ apps, nodes, work }) {
  const sum = (list, value) => list.reduce((total, one) => total + (value(one) || 0), 0);
  const healthy = apps.filter((app) => look(appState(app))[0] === "good" || app.state === "scheduled").length;
  const stopped = apps.filter((app) => app.state === "stopped").length;
  const ready = nodes.filter((node) => mood(node) === "ready").length;
  const measured = nodes.filter((node) => node.state !== "down" && node.cpu_permille !== null);
  const [cores, memory] = [sum(measured, (node) => node.cpu_cores), sum(measured, (node) => node.memory_total)];
  const [cpu, used] = [sum(measured, (node) => node.cpu_permille * node.cpu_cores) / cores, sum(measured, (node) => node.memory_used)];
  const [running, wanted] = [sum(work, (one) => one.running), sum(work, (one) => (one.state === "scheduled" ? 0 : one.wanted + (one.unplaced || 0)))];
  const tile = (icon, title, value, detail, permille) => html`<li key=${title} class="panel"><span class="quiet"><${Icon} name=${icon} />${title}</span>
    <p><strong>${value}</strong> <span class="quiet">${detail}</span></p><${Bar} permille=${permille} /></li>`;
  return html`<ul class="totals" aria-label="Totals">
    ${tile("boxes", "Apps", healthy, `of ${apps.length} healthy${stopped ? `, ${stopped} stopped` : ""}`, 1000 * healthy / apps.length)}
    ${tile("server", "Nodes", ready, `of ${nodes.length} ready`, 1000 * ready / nodes.length)}
    ${cores && memory ? [
    tile("cpu", "CPU", percent(cpu), `of ${counted(Math.round(cores), "core")}`, cpu),
    tile("memory-stick", "Memory", size(used), `of ${size(memory)}`, 1000 * used / memory),
  ] : tile("box", "Replicas", running, `of ${wanted} running`, 1000 * running / wanted)}</ul>`;
}

function FirstSteps({ hasNodes }) {
  const may = useMay();
  const step = (href, icon, title, text, isNext) => html`<li><a class="card ${isNext ? "next-step" : ""}" href=${href}>
    <span class="badge good"><${Icon} name=${icon} /></span><strong>${title}</strong><span class="quiet">${text}</span></a></li>`;
  if (!may("operator")) return html`<p class="quiet">No apps yet</p>`;
  return html`<h2>Get started</h2><ul class="cards first-steps">
    ${may("admin") && step("#/add", "server", "Add a node", "A server, a laptop or a Raspberry Pi joins with one command", !hasNodes)}
    ${step("#/run", "rocket", "Run an app", "A container image, a Compose file or a command", hasNodes)}
    ${may("admin") && step("#/people", "users", "Add a user", "A colleague, a phone or a wall display")}</ul>`;
}
