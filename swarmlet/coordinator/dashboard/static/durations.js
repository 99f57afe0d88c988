// @ts-check
// How long deployments took. There is a duration only if its start and its end were both seen.
import { useEffect, useRef, useState } from "./vendor/preact.js";
import { now, watch } from "./wire.js";

const MOST_WATCHED = 32; // a page may watch 48 topics
const TURNS = ["deployed", "updated", "update-failed", "stopped"];

/** Returns a length of time with two units at most: 14 s, 2 min 5 s, 1 h 3 min. @param {number} ms */
export function spoken(ms) {
  const s = Math.max(1, Math.round(ms / 1000));
  if (s < 60) return `${s} s`;
  return s < 3600 ? `${Math.floor(s / 60)} min ${s % 60} s` : `${Math.floor(s / 3600)} h ${Math.floor(s / 60) % 60} min`;
}

/** Returns the events of some workloads by their IDs, the oldest first. @param {string[]} ids */
export function useEvents(ids) {
  const [events, setEvents] = useState(/** @type {Record<string, WorkEvent[]>} */ ({}));
  useEffect(() => {
    const stops = ids.slice(0, MOST_WATCHED).map((id) => watch(() => ({ topic: "events", ref: id }),
      (/** @type {{ snapshot?: WorkEvent[], changes?: WorkEvent[] }} */ { snapshot, changes = [] }) => setEvents((before) => ({
        ...before, [id]: [...(snapshot || before[id] || []), ...changes].filter(({ what }) => TURNS.includes(what)).sort((a, b) => a.sequence - b.sequence),
      }))));
    return () => stops.forEach((stop) => stop());
  }, [ids.join()]);
  return events;
}

/** Returns the milliseconds until a version was through or given up, by the coordinator's records. @param {Pick<Version, "at_ms" | "failed_ms">} version @param {WorkEvent[]} events */
export function recordedMs({ at_ms: at, failed_ms: failed }, events = []) {
  if (!at) return null;
  if (failed) return failed - at;
  const start = events.findIndex((one) => one.what === "deployed" && one.at_ms === at);
  const end = events[start + 1];
  return start >= 0 && end?.what === "updated" ? end.at_ms - at : null;
}

/**
 * Returns the milliseconds for which this page has seen a deployment run; null if it ended while the page was not looking.
 * @param {boolean | null} isRunning Null until that is known.
 * @param {boolean} isLooking
 */
export function useStopwatch(isRunning, isLooking) {
  const seen = useRef({ from: now(), ms: /** @type {number | null} */ (null), isOver: false, hasGap: false }).current;
  if (!seen.isOver && isRunning !== null) {
    seen.hasGap ||= !isLooking;
    if (isRunning || seen.ms !== null) seen.ms = now() - seen.from;
    seen.isOver = !isRunning;
  }
  return seen.isOver && seen.hasGap ? null : seen.ms;
}
