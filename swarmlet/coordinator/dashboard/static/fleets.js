// @ts-check
// The states of fleets and their devices, in the words of `stratoswarm update status`. Pure.
import { counted } from "./parts.js";

/** The states of a device, those that need help first. */
export const DEVICE_STATES = ["failed", "blocked", "unhealthy", "offline", "switching", "fetching", "queued", "waiting", "stopped", "pinned", "running"];
const UNDER_WAY = ["switching", "fetching", "queued"];
const LACKING = ["failed", "blocked", "unhealthy", "offline"];

/** Returns the address of a fleet's page for one device. @param {string} app @param {string} node */
export const pageOfDevice = (app, node, tab = "") => `#/apps/${encodeURIComponent(app)}@${encodeURIComponent(node)}${tab && `/${tab}`}`;

/** @param {Fleet} fleet @param {string[]} states */
const countIn = (fleet, states) => states.reduce((sum, state) => sum + (fleet.states[state] || 0), 0);

/** Returns whether a rollout goes on by itself; a device that returns late has no rollout of its own. @param {Fleet} fleet */
export const isRolling = (fleet) => fleet.state === "rolling" && fleet.total > 0;

/** Returns the state of a whole fleet that is not stopped. @param {Fleet} fleet */
export function fleetState(fleet) {
  if (!fleet.total || countIn(fleet, ["blocked"]) === fleet.total) return "pending";
  if (countIn(fleet, ["blocked", "unhealthy", "offline"]) === fleet.total) return "down";
  if (["testing", "paused"].includes(fleet.state)) return fleet.state;
  if (fleet.state === "failed") return "ailing";
  if (isRolling(fleet) || countIn(fleet, UNDER_WAY)) return "updating";
  return countIn(fleet, LACKING) ? "ailing" : countIn(fleet, ["stopped"]) ? "partly-stopped" : "running";
}

/** Returns on how many devices the newest revision runs. @param {Fleet} fleet */
export function describeRollout({ state, revision, updated, total }) {
  if (state === "stopped") return `Stopped on ${counted(total, "device")}`;
  return `Revision ${revision} runs on ${state === "testing" ? counted(updated, "test device") : `${updated} of ${counted(total, "device")}`}`;
}

/** Returns a fleet in one line. @param {Fleet} fleet */
export function describeFleet(fleet) {
  const lacking = fleet.state === "stopped" ? [] : LACKING.filter((state) => fleet.states[state]);
  return [describeRollout(fleet), lacking.map((state) => `${fleet.states[state]} ${state}`).join(", ")].filter(Boolean).join("; ");
}
