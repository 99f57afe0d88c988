// @ts-check
// Follows a deployment: the steps of each service, its logs, and the time that it takes.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask, useIsLive } from "./wire.js";
import { Advice, size, State, useClock, withLocalTimes } from "./parts.js";
import { spoken, useStopwatch } from "./durations.js";
import { Icon } from "./icon.js";
import { VersionLogs } from "./logs.js";
import { progressOf, STEPS } from "./steps.js";
import { Links } from "./work.js";

// Pauses between two looks, during a deployment and after it.
const [BUSY_MS, CALM_MS] = [1000, 5000];
/** The tone and the icon of the step that a service is at. */
const LOOKS = {
  busy: ["busy", "loader-circle"], waiting: ["warn", "clock"], failed: ["bad", "circle-x"], done: ["good", "circle-check"], replaced: ["calm", "circle"],
};

/** Returns the workloads with some IDs, as they change. @param {string[]} ids */
function useWorkloads(ids) {
  const [workloads, setWorkloads] = useState(/** @type {Record<string, Workload>} */ ({}));
  useEffect(() => {
    let isHere = true;
    let timer = 0;
    const look = async () => {
      /** @type {(Workload | null)[]} */
      const found = document.hidden ? [] : await Promise.all(ids.map((id) => ask("GET", `/v1/workloads/${id}`).catch(() => null)));
      if (!isHere) return;
      const known = found.filter((one) => one !== null);
      setWorkloads((before) => ({ ...before, ...Object.fromEntries(known.map((one) => [one.workload_id, one])) }));
      const isCalm = known.every((one) => ["running", "succeeded", "scheduled"].includes(one.state) && (one.update?.phase ?? "settled") === "settled");
      timer = setTimeout(look, isCalm ? CALM_MS : BUSY_MS);
    };
    look();
    return () => { isHere = false; clearTimeout(timer); };
  }, [ids.join()]);
  return workloads;
}

/**
 * `isPast` is for a deployment that was not followed from its start: what fails now may have worked then.
 * `tookMs` is its recorded duration.
 * @param {{ name: string, changes: Pick<Change, "workload_id" | "name" | "version">[], isPast?: boolean, tookMs?: number | null, children?: unknown }} props
 */
export function Rollout({ name, changes, isPast, tookMs = null, children }) {
  const workloads = useWorkloads(changes.map((one) => one.workload_id));
  const nowMs = useClock(1000);
  const isLive = useIsLive();
  const rows = changes.map((change) => {
    const one = workloads[change.workload_id];
    /** @type {import("./steps.js").Progress} */
    const progress = one ? progressOf(change.version, one, nowMs) : { step: 0, result: "busy", text: "Loading ..." };
    return { change, one, progress };
  });
  /** @param {string} result */
  const has = (result) => rows.some(({ progress }) => progress.result === result);
  const wasRejected = rows.some(({ change, one }) => one?.update?.failed === change.version || one?.taken_back);
  const [title, state, words] = !isLive ? [`Deployment of ${name}`, "unknown", "unknown"]
    : has("failed") && isPast && !wasRejected ? [`${name} is not working now`, "failed", "failing"]
    : has("failed") ? [`The deployment of ${name} failed`, "failed", "failed"]
    : has("busy") ? [`Deploying ${name} ...`, "starting", "in progress"]
    : has("waiting") ? [`The deployment of ${name} is waiting`, "pending", "waiting"]
    : has("replaced") ? [`Deployment of ${name}`, "idle", "replaced"] : [`Deployed ${name}`, "succeeded", "done"];
  const isRunning = !has("failed") && (has("busy") || has("waiting"));
  const watchedMs = useStopwatch(rows.every(({ one }) => one) ? isRunning : null, isLive && !document.hidden);
  const ms = isPast ? tookMs : watchedMs;
  const time = ms !== null && (words === "done" ? `took ${spoken(ms)}` : isPast ? wasRejected && `after ${spoken(ms)}` : isRunning && spoken(ms));
  const showsLogs = isPast && rows.length === 1;
  return html`<div class="heading"><div class="tools"><h2 aria-live="polite">${title}</h2><${State} of=${state} words=${words} />
      ${time && html`<span class="quiet" role="timer"><${Icon} name="clock" /> ${time}</span>`}</div>${children}</div>
    <ul class="rows rollout" aria-label="Steps">${rows.map((row) => html`<${Service} key=${row.change.workload_id} ...${row} showsLogs=${showsLogs} />`)}</ul>`;
}

/** @param {{ change: Change, one?: Workload, progress: import("./steps.js").Progress, showsLogs?: boolean }} props */
function Service({ change, one, progress, showsLogs }) {
  const [isOpen, setOpen] = useState(Boolean(showsLogs));
  const replica = !progress.logs && one?.assignments.find(({ version, state, stop }) => version === change.version && !stop && ["running", "succeeded"].includes(state));
  const steps = STEPS.map((title, at) => {
    const result = progress.result === "replaced" || at > progress.step ? "replaced" : at < progress.step ? "done" : progress.result;
    const [tone, icon] = LOOKS[result];
    return html`<li key=${title} class=${tone}><${Icon} name=${icon} />${title}<span class="unseen">: ${result === "replaced" ? "not reached" : result}</span></li>`;
  });
  return html`<li><div class="heading"><span><a href="#/workloads/${change.workload_id}"><strong>${change.name}</strong></a>${" "}
      <span class="quiet">version ${change.version}</span></span><ol class="stepper">${steps}</ol></div>
    <div class="tools"><p class=${progress.result === "failed" ? "bad" : "quiet"}>${withLocalTimes(progress.text)}</p>
      <span class="tools">${replica && html`<button type="button" class="open" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
          <${Icon} name="scroll-text" />${isOpen ? "Hide" : "Show"} logs</button>`}
        ${one && progress.result === "done" && html`<${Links} of=${one} most=${1} />`}</span></div>
    <div>${replica && isOpen && html`<${VersionLogs} key=${progress.text} id=${change.workload_id} version=${change.version} replica=${replica.replica} isCurrent />`}</div>
    ${one?.remedy && progress.result === "waiting" && html`<${Advice} text=${one.remedy} />`}
    ${progress.logs && html`<${VersionLogs} key=${progress.text} id=${change.workload_id} version=${change.version} isCurrent=${progress.logs === "current"} />`}</li>`;
}

/** The images that nodes are pulling before a deployment changes anything. @param {{ name: string, text: string, arriving?: Arriving[] }} props */
export function Preparing({ name, text, arriving = [] }) {
  return html`<div class="heading"><div class="tools"><h2>Deploying ${name} ...</h2><${State} of="starting" words="in progress" /></div></div>
    <ul class="rows rollout"><li class="quiet">${text}</li>${arriving.map(({ image, node, done = 0, total = 0 }) => html`<li key="${node} ${image}">
      <label class="progress"><span><strong>${image}</strong> on ${node}</span><progress max=${total || 1} value=${done}></progress>
        ${total ? `${Math.floor(100 * done / total)} % of ${size(total)}` : "starting"}</label></li>`)}</ul>`;
}
