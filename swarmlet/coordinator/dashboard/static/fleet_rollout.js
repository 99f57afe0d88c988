// @ts-check
// The progress of a fleet's newest revision, with Pause, Resume and Roll back.
import { html, useState } from "./vendor/preact.js";
import { ask, useIsLive, useTopic } from "./wire.js";
import { counted, Failure, Loading, State, stateName, Sure, useMay, useTask } from "./parts.js";
import { describeRollout, DEVICE_STATES, isRolling } from "./fleets.js";
import { Icon } from "./icon.js";

const COLOURS = 4;
/** @type {Record<string, string[]>} The look and the words of each state of a rollout. */
const STATES = {
  rolling: ["starting", "in progress"], testing: ["testing", "testing"], paused: ["paused", "paused"], failed: ["failed", "failed"],
  done: ["succeeded", "done"], stopped: ["stopped", "stopped"],
};

/** Returns what a rollout waits for. @param {Fleet} fleet */
function describeWait({ state, canary, total, states, settings }) {
  if (state === "stopped") return "";
  if (!total) return `No node matches ${settings.where?.join(", ") || "this fleet"}.`;
  if (state === "testing") return `Only the devices with ${canary.join(", ")} get this revision, until the rollout is resumed.`;
  if (state === "paused") return "Devices that are switching finish. No other device gets this revision, until the rollout is resumed.";
  if (state === "failed") return "No other device gets this revision. Resuming tries it again.";
  if (states.waiting && settings.update?.window) return `Devices switch in their window: ${settings.update.window}, local time.`;
  return states.offline ? "Devices that are offline catch up when they return." : "";
}

/** @param {{ fleet: Fleet, children?: unknown }} props */
export function FleetRollout({ fleet, children }) {
  const [isAsking, setAsking] = useState(false);
  const task = useTask();
  const mayChange = useMay()("operator", true);
  const name = encodeURIComponent(fleet.app);
  const [state, words] = !useIsLive() ? ["unknown", "unknown"] : fleet.reverted && fleet.state === "done" ? ["ailing", "rolled back"] : STATES[fleet.state];
  const isHeld = ["testing", "paused", "failed"].includes(fleet.state);
  const canGoBack = (isHeld || isRolling(fleet)) && fleet.current > 0 && fleet.current !== fleet.revision;
  const wait = describeWait(fleet);
  /** @param {string} busy @param {string} path */
  const post = (busy, path) => () => task.run(busy, () => ask("POST", path, {}));
  return html`<section class="panel fleet-rollout" aria-label="Rollout">
    <div class="heading"><div class="tools"><h2>${describeRollout(fleet)}</h2><${State} of=${state} words=${words} /></div>
      <div class="tools"><span role="status" class="quiet">${task.busy}</span>
        ${mayChange && (isHeld || isRolling(fleet)) && html`<button type="button" class=${isHeld ? "primary" : ""}
          onClick=${isHeld ? post("Resuming ...", `/v1/fleets/${name}/resume`) : post("Pausing ...", `/v1/fleets/${name}/pause`)}>
          <${Icon} name=${isHeld ? "play" : "circle-pause"} />${isHeld ? "Resume" : "Pause"}</button>`}
        ${mayChange && canGoBack && html`<button type="button" aria-expanded=${isAsking} onClick=${() => setAsking(!isAsking)}><${Icon} name="undo-2" />Roll back</button>`}
        ${children}</div></div>
    <div>${fleet.state !== "stopped" && html`<${Revisions} fleet=${fleet} />`}</div>
    <div>${fleet.failure && html`<p class="bad">${fleet.reverted && fleet.state !== "failed" ? `Revision ${fleet.reverted} was rolled back, because`
    : "The rollout has stopped, because"} ${fleet.failure}</p>`}${wait && html`<p class="quiet">${wait}</p>`}</div>
    <div>${isAsking && canGoBack && html`<${Sure} yes="Roll back ${fleet.app}" close=${() => setAsking(false)}
      act=${() => task.run("Rolling back ...", () => ask("POST", `/v1/applications/${name}/rollback`, { revision: fleet.current }))}
      text="The devices will go back to revision ${fleet.current}, except pinned ones. Volumes, secrets and the saved file are not rolled back." />`}
      <${Failure} why=${task.failure} /></div></section>`;
}

/** One bar for all devices, with a part for each revision, the newest first. @param {{ fleet: Fleet }} props */
function Revisions({ fleet }) {
  const parts = Object.entries(fleet.revisions).map(([revision, count]) => [Number(revision), count]).sort(([a], [b]) => b - a);
  /** @param {number} at */
  const before = (at) => parts.slice(0, at).reduce((sum, [, count]) => sum + count, 0);
  const unproven = Math.max(0, (fleet.revisions[fleet.revision] || 0) - fleet.updated);
  const others = parts.map(([revision]) => revision).filter((revision) => revision && revision !== fleet.revision);
  /** @param {number} revision */
  const colour = (revision) => (revision === fleet.revision ? "newest" : revision ? `older${others.indexOf(revision) % COLOURS}` : "none");
  return fleet.total > 0 && html`<svg viewBox="0 0 ${fleet.total} 1" preserveAspectRatio="none" aria-hidden="true">
      ${parts.map(([revision, count], at) => html`<rect key=${revision} class=${colour(revision)} x=${before(at)} width=${count} height="1" />`)}
      <rect class="unproven" x=${before(parts.filter(([revision]) => revision > fleet.revision).length) + fleet.updated} width=${unproven} height="1" /></svg>
    <ul class="legend" aria-label="Devices by revision">${parts.map(([revision, count]) => html`<li key=${revision}><span class="swatch ${colour(revision)}"></span>${" "}
      <a href="#/apps/${encodeURIComponent(fleet.app)}?revision=${revision}">${revision ? `Revision ${revision}` : "No revision yet"}</a>${" "}
      <span class="quiet">on ${counted(count, "device")}${revision === fleet.revision && unproven > 0 && `, ${unproven} not healthy yet`}</span></li>`)}</ul>`;
}

/** Follows the rollout of a fleet that has just been deployed. @param {{ name: string }} props */
export function FleetDeployed({ name }) {
  const { rows, failure } = useTopic("app", name);
  /** @type {Fleet | undefined} */
  const fleet = rows?.get(name)?.fleet;
  if (!fleet) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<div class="heading"><h2>Rollout of ${name}</h2><a class="button" href="#/apps/${encodeURIComponent(name)}">Show devices</a></div>
    <${FleetRollout} fleet=${fleet} /><${DeviceCounts} fleet=${fleet} />`;
}

/** The number of devices in each state; each leads to those devices. @param {{ fleet: Fleet, chosen?: string }} props */
export function DeviceCounts({ fleet, chosen }) {
  const page = `#/apps/${encodeURIComponent(fleet.app)}`;
  return html`<ul class="legend counts" aria-label="Devices by state">${DEVICE_STATES.filter((state) => fleet.states[state] || state === chosen).map((state) => html`
    <li key=${state}><a href=${state === chosen ? page : `${page}?state=${state}`} aria-current=${state === chosen ? "true" : undefined}>
      <${State} of=${state} words="${fleet.states[state] || 0} ${stateName(state)}" /></a></li>`)}</ul>`;
}
