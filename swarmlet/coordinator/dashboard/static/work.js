// What several pages show of a workload: its state, and its links.
import { html } from "./vendor/preact.js";
import { isRelayed } from "./wire.js";
import { Icon } from "./icon.js";
import { inOrder, State } from "./parts.js";

const ORDER = ["down", "failed", "failing", "restarting", "unhealthy", "unreachable", "unknown", "pending", "ailing", "starting", "updating", "stopping", "running", "scheduled", "idle", "succeeded", "stopped"];

/** The states of replicas that no longer run. */
export const OVER = ["succeeded", "failed", "stopped", "lost"];

/** Returns the mode of a workload, also of one that names none. */
export const modeOf = ({ spec }) => spec.mode || (spec.restart === "always" ? "service" : "batch");

/** Returns the state of a workload for people: what lacks replicas is not green. */
export function stateOf(one) {
  if (one.down) return "down";
  if (one.condition) return one.condition;
  const lacks = one.assignments.some((place) => place.state === "running" && (place.node_state === "down" || place.cause?.kind === "unseen"));
  const restarts = one.assignments.some((place) => place.state === "preparing" && place.restarts > 0);
  if (one.state === "starting" && restarts) return one.running || ["batch", "cron"].includes(modeOf(one)) ? "ailing" : "down";
  if (one.state !== "running") return one.state;
  if (one.is_fleet) return one.running < one.wanted ? "ailing" : "running";
  const isSilent = one.assignments.some((place) => place.state === "running" && place.node_state === "suspect");
  if (isSilent || one.unplaced || (lacks && one.running < one.wanted)) return "ailing";
  if (one.update && one.update.phase !== "settled") return "updating";
  return one.wanted ? "running" : "idle";
}

/** Returns the state of a replica for people: its node and its health check count only while it runs. */
export function replicaState(place) {
  if (OVER.includes(place.state)) return place.state;
  if (place.node_state === "down") return "down";
  if (place.cause?.kind === "unseen") return "unknown";
  return place.state === "running" && place.healthy === false ? "ailing" : place.state;
}

export const WorkState = ({ of: one }) => html`<${State} of=${stateOf(one)} />`;

/** Returns the name of a workload with that of its application. */
export const wholeName = ({ name, spec }) => (spec.app && !name.includes("/") ? `${spec.app}/${name}` : name);

export const worstFirst = (a, b) => ORDER.indexOf(stateOf(a)) - ORDER.indexOf(stateOf(b)) || inOrder(wholeName(a), wholeName(b));

/** Returns how many replicas people expect: a daemon also needs one on each node that cannot start it. */
export const wantedOf = (one) => one.wanted + (one.unplaced || 0);

/** Returns a replica for people: a node reports a schedule as preparing between its runs, and each run as a restart. */
export const shownReplica = (one, place) =>
  (modeOf(one) === "cron" ? { ...place, restarts: 0, state: place.state === "preparing" ? "scheduled" : place.state } : place);

/** Returns how many replicas run or have succeeded; nothing for a schedule that rests. */
export const replicasOf = (one) => (one.state === "scheduled" ? "" : `${one.running + one.succeeded}/${wantedOf(one)}`);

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
        aria-label="Open ${one.name} at ${short(address)}">${most ? "Open" : short(address)}<${Icon} name="external-link" /></a>`
    : html`<code>${short(address)}</code>`));
}
