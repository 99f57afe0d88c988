// @ts-check
// Decides how far the deployment of one workload has come. Pure.
import { modeOf } from "./work.js";

export const STEPS = ["Pull", "Start", "Health"];
const [PULL, START, HEALTH, ALL] = [0, 1, 2, 3];
/** @param {{ cause?: Cause }} failed */
const lacksImage = ({ cause }) => cause?.kind === "no-image" || cause?.code === "SWL-502";

/**
 * @typedef {object} Progress
 * @property {number} step The index of the step that has not passed yet.
 * @property {"busy" | "waiting" | "failed" | "done" | "replaced"} result
 * @property {string} text
 * @property {"previous" | "current"} [logs] The logs that explain a failure.
 */

/** @param {number} version @param {Workload} one @returns {Progress | undefined} */
function ofOtherVersion(version, one) {
  const { update } = one;
  if (update?.failed === version && (one.version !== version || update.phase === "paused")) {
    const kind = update.cause?.kind || "";
    const step = ["check-failed", "check-pending", "not-listening"].includes(kind) ? HEALTH : lacksImage(update) ? PULL : START;
    const then = one.version === version ? "The update is paused."
      : `${update.phase === "settled" ? "Rolled" : "Rolling"} back to version ${one.version}.`;
    // The logs of a service say nothing about the failure of another one.
    return { step, result: "failed", text: `${update.reason}. ${then}`, logs: kind === "blocked" || step === PULL ? undefined : "previous" };
  }
  if (update?.opens_ms) return { step: PULL, result: "waiting", text: `This version ${update.reason}` };
  return one.version === version ? undefined : { step: ALL, result: "replaced", text: `Replaced by version ${one.version}` };
}

/** @param {Workload} one @param {Replica[]} replicas @returns {Progress | undefined} */
function ofTrouble(one, replicas) {
  const isUpdating = one.update && one.update.phase !== "settled";
  const isRunning = replicas.some((replica) => replica.state === "running");
  if (["stopping", "stopped"].includes(one.state)) return { step: START, result: "failed", text: "The service was stopped" };
  if (one.down) return { step: START, result: "failed", text: one.reason };
  const unpulled = replicas.find(lacksImage);
  if (unpulled) return { step: PULL, result: one.state === "failed" ? "failed" : "waiting", text: unpulled.reason };
  if (one.state === "failed" || (one.condition && !isUpdating)) {
    return { step: isRunning && one.condition !== "restarting" ? HEALTH : START, result: "failed", text: one.reason || one.condition, logs: "current" };
  }
  if (one.state === "pending" && one.reason) return { step: one.held || replicas.length ? START : PULL, result: one.held ? "busy" : "waiting", text: one.reason };
  if (!isUpdating || !(one.update?.obstacle || one.update?.phase === "paused")) return undefined;
  const isPulling = one.update.obstacle === "image";
  return { step: isPulling || !replicas.length ? PULL : START, result: isPulling ? "busy" : "waiting", text: one.update.why || "The update is paused" };
}

/**
 * Returns the progress of a version of a workload at the time `nowMs`. It is done only while all replicas are healthy.
 * @param {number} version @param {Workload} one @param {number} nowMs @returns {Progress}
 */
export function progressOf(version, one, nowMs) {
  const replicas = one.assignments.filter((replica) => replica.version === version && !replica.stop);
  const other = ofOtherVersion(version, one) || ofTrouble(one, replicas);
  if (other) return other;
  if (one.state === "succeeded") return { step: ALL, result: "done", text: "Completed successfully" };
  if (one.state === "scheduled" || modeOf(one) === "cron") return { step: ALL, result: "done", text: "Scheduled" };
  const running = replicas.filter((replica) => replica.state === "running");
  if (running.length + one.succeeded < one.wanted || one.state === "pending") {
    return { step: START, result: "busy", text: replicas.find((replica) => replica.reason)?.reason || one.reason || "Starting" };
  }
  if (modeOf(one) === "batch") return { step: HEALTH, result: "busy", text: "The task is running" };
  const where = running.length === 1 ? `on ${running[0].node}` : `with ${running.length} replicas`;
  const isPassing = running.every((replica) => replica.healthy !== false && replica.cause?.kind !== "check-pending");
  if (!isPassing || one.listens === false) {
    return { step: HEALTH, result: "busy", text: one.reason || (isPassing ? "Waiting for the service to accept connections" : "Waiting for the health check to pass") };
  }
  const steadyMs = 1000 * (one.spec.update?.healthy_for_s ?? 10);
  const isSteady = one.update ? one.update.phase === "settled" : running.every((replica) => nowMs - replica.since_ms >= steadyMs);
  if (!isSteady) return { step: HEALTH, result: "busy", text: `Running ${where}. Checking that it stays up` };
  return { step: ALL, result: "done", text: `${running.some((replica) => replica.healthy) ? "Healthy" : "Running"} ${where}` };
}
