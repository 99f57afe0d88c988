// @ts-check
// The first tab of an app: its services, their CPU and memory over time, and its volumes.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { cell, Failure, few, Moment, percent, size, Table, useAnswer, useMay } from "./parts.js";
import { volumesOf, volumesPath } from "./app_actions.js";
import { liveReplicas, nodesOf, ownName, pageOf } from "./apps.js";
import { Graph, SpanChoice, SPANS } from "./graph.js";
import { Icon } from "./icon.js";
import { isAbout, useTransfers } from "./transfers.js";
import { useUsage } from "./usage.js";
import { replicasOf, shownReplica, WorkState } from "./work.js";

// Each replica's node is asked for its usage, so larger services show none.
const MOST_MEASURED = 50;
const MOST_GRAPHED = 12;
const REFRESH_MS = 10000;

/** `children` stand below the services. @param {{ app: App, children?: unknown }} props */
export function Overview({ app, children }) {
  const may = useMay();
  const graphed = app.workloads.filter((one) => one.state !== "succeeded").slice(0, MOST_GRAPHED);
  return html`<div>${may("viewer", true) && html`<${Operations} app=${app} />`}</div>
    <div>${app.workloads.length > 0 && html`<h2>Services</h2>
      <${Table} name="Services" columns=${["Service", "Status", "Replicas", ...(app.node ? [] : ["Node"]), "Image", "Restarts", "CPU", "Memory", "Action"]}>
        ${app.workloads.map((one) => html`<${Service} key=${one.workload_id} app=${app} of=${one} hasShell=${may("operator")} />`)}<//>`}</div>
    <div>${children}</div>
    <div><${Usage} of=${graphed} /></div>
    <div>${may("viewer", true) && html`<${Volumes} app=${app} />`}</div>`;
}

/** The backup, restore or move of an app that is in progress. @param {{ app: App }} props */
function Operations({ app }) {
  return useTransfers(() => {}, (all) => all.filter((one) => !one.ended && isAbout(app, one)))[0];
}

/** @param {{ app: App, of: Workload, hasShell: boolean }} props */
function Service({ app, of: one, hasShell }) {
  /** @type {{ permille: number | null, memory_mb: number }[]} */
  const used = [...useUsage(one.running > 0 && one.running <= MOST_MEASURED && !one.down && one.workload_id).values()];
  const shares = used.map(({ permille }) => permille).filter((share) => share !== null);
  /** @param {number[]} values */
  const total = (values) => (values.length ? values.reduce((sum, value) => sum + value) : null);
  const name = ownName(one);
  return html`<tr><th scope="row"><a href="#/workloads/${one.workload_id}"><strong>${name}</strong></a></th>
    ${cell("Status", html`<${WorkState} of=${one} />`)}${cell("Replicas", replicasOf(one))}${!app.node && cell("Node", few(nodesOf([one]), 2) || "–")}
    ${cell("Image", html`<code>${one.spec.image?.split("@")[0] || one.spec.command[0]}</code>`, "text")}
    ${cell("Restarts", total(liveReplicas(one).map((replica) => shownReplica(one, replica).restarts)) ?? "–")}
    ${cell("CPU", percent(total(shares)))}${cell("Memory", size(total(used.map(({ memory_mb: mb }) => mb * 1e6))))}
    <td class="actions"><a class="button" href="${pageOf(app, "logs")}?service=${encodeURIComponent(name)}" aria-label="Logs of ${name}">
        <${Icon} name="scroll-text" />Logs</a>
      ${hasShell && one.running > 0 && html`<a class="button" href="#/shell/${one.workload_id}" aria-label="Shell in ${name}"><${Icon} name="terminal" />Shell</a>`}</td></tr>`;
}

/** Graphs of CPU and memory with a line for each workload. @param {{ of: Workload[] }} props */
export function Usage({ of: workloads }) {
  const [span, setSpan] = useState("1 hour");
  const [{ histories, failure }, setSeen] = useState(/** @type {{ histories?: UsageHistory[], failure?: Refused }} */ ({}));
  const [source, seconds] = SPANS[/** @type {keyof SPANS} */ (span)];
  const ids = workloads.map((one) => one.workload_id);
  useEffect(() => {
    let isHere = true;
    const load = () => Promise.all(ids.map((id) => ask("GET", `/v1/workloads/${id}/history?span=${source}`))).then(
      (found) => isHere && setSeen({ histories: found }), (why) => isHere && setSeen((before) => ({ ...before, failure: why })));
    setSeen({});
    load();
    const timer = setInterval(() => document.hidden || load(), REFRESH_MS);
    return () => { isHere = false; clearInterval(timer); };
  }, [ids.join(), source]);
  if (!ids.length) return null;
  const first = histories?.[0];
  const from = first ? Math.max(first.from_ms, first.from_ms + first.step_ms * first.cpu_permille.length - 1000 * Number(seconds)) : 0;
  /** @param {"cpu_permille" | "memory_used"} field @param {string} title @param {(value: number) => string} format @param {number} least */
  const graph = (field, title, format, least) => {
    const series = workloads.map((one, at) => {
      const history = histories?.[at];
      return { name: ownName(one), values: history ? history[field].slice(Math.max(0, Math.round((from - history.from_ms) / history.step_ms))) : [] };
    });
    return series.some(({ values }) => values.some((value) => value !== null))
      && html`<${Graph} key=${title + ids.join()} title=${title} from=${from} step=${first?.step_ms} series=${series} format=${format} least=${least} />`;
  };
  const graphs = [graph("cpu_permille", "CPU", percent, 50), graph("memory_used", "Memory", size, 1e7)].filter(Boolean);
  return html`<div class="heading"><h2>Resource usage</h2><${SpanChoice} span=${span} choose=${setSpan} /></div>
    ${!histories && html`<${Failure} why=${failure} />`}
    ${graphs.length ? html`<div class="graphs">${graphs}</div>` : first && html`<p class="panel quiet">No measurements in this period yet</p>`}`;
}

/** @param {{ of: Volume }} props */
export function LastBackup({ of: one }) {
  if (one.leftover) return "unused copy; may have later writes than the restored one";
  if (!one.backed_up_ms) return html`<span class="warn">never</span>`;
  if (one.backup_offline) return html`<${Moment} ms=${one.backed_up_ms} />, on a node that is down`;
  return html`<${Moment} ms=${one.backed_up_ms} />${one.verified ? ", verified" : one.backup_missing ? ", deleted" : one.backup_removed && ", on a removed node"}`;
}

/** @param {{ app: App }} props */
function Volumes({ app }) {
  const [found] = useAnswer(volumesPath(app));
  const volumes = volumesOf(app, found?.items || []);
  return volumes.length > 0 && html`<h2>Volumes</h2><${Table} name="Volumes" columns=${["Volume", "Node", "Size", "Last backup"]}>
    ${volumes.map((one) => html`<tr key="${one.node_uid}/${one.workload}/${one.replica}/${one.name}">
      <th scope="row">${one.service || one.workload}/${one.name}${one.replica > 0 && `, replica ${one.replica}`}</th>
      ${cell("Node", one.lost ? html`<span class="bad">lost from ${one.node}</span>` : one.node)}${cell("Size", size(one.size))}
      ${cell("Last backup", html`<${LastBackup} of=${one} />`)}</tr>`)}<//>`;
}
