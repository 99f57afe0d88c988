// What several pages show of a workload: its state, and its links.
import { html } from "./vendor/preact.js";
import { isRelayed } from "./wire.js";
import { inOrder, State } from "./parts.js";

const ORDER = ["down", "failed", "pending", "ailing", "starting", "stopping", "running", "scheduled", "succeeded", "stopped"];

/** Returns the state of a workload for people: what lacks replicas is not green. */
export function stateOf(one) {
  if (one.down) return "down";
  const lacks = one.assignments.some((place) => place.state === "running" && place.node_state === "down");
  const restarts = one.assignments.some((place) => place.state === "preparing" && place.restarts > 0);
  const ails = one.state === "running" ? lacks && one.running < one.wanted : one.state === "starting" && restarts;
  return ails ? "ailing" : one.state;
}

export const WorkState = ({ of: one }) => html`<${State} of=${stateOf(one)} />`;

export const worstFirst = (a, b) => ORDER.indexOf(stateOf(a)) - ORDER.indexOf(stateOf(b)) || inOrder(a.name, b.name);

/** Returns how many replicas run or have succeeded; nothing for a schedule that rests. */
export const replicasOf = (one) => (one.state === "scheduled" ? "" : `${one.running + one.succeeded}/${one.wanted}`);

/** Returns the address of a link for this browser, which may know the coordinator by another name than the cluster does. */
function addressOf({ url, any_host: isAnyHost }) {
  return isAnyHost && !isRelayed() ? url.replace(/\/\/.*(:\d+)$/, `//${location.hostname}$1`) : url;
}

/** The addresses of a workload; with `most`, so many of those for a browser. */
export function Links({ of: one, most }) {
  const addresses = one.running ? (one.links || []).map(addressOf) : [];
  const isWeb = (address) => /^https?:/.test(address);
  const short = (address) => address.replace(/^\w+:\/\//, "");
  return (most ? addresses.filter(isWeb).slice(0, most) : addresses).map((address) => (isWeb(address)
    ? html`<a class="button open" href=${address} target="_blank" rel="noopener noreferrer" title=${address}
        aria-label="Open ${one.name} at ${short(address)}">Open${!most && ` ${short(address)}`} <span aria-hidden="true">↗</span></a>`
    : html`<code>${short(address)}</code>`));
}

/** A workload in one line. */
export const App = ({ of: one }) => html`<div class="app">
  <a href="#/workloads/${one.workload_id}"><strong>${one.name.split("/").pop()}</strong></a>
  <span><${WorkState} of=${one} /> ${replicasOf(one)}</span>
  <span class="quiet clipped">${one.spec.image?.split("/").pop().split("@")[0]}</span>
  <span class="tools"><${Links} of=${one} most=${1} /></span></div>`;
