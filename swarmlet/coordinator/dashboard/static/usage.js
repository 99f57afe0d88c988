// @ts-check
// The CPU and memory that the replicas of a workload use now.
import { useEffect, useRef } from "./vendor/preact.js";
import { useAnswer } from "./parts.js";

/** Returns the usage of a workload's replicas by their ids; the share of a core needs two measurements. @param {string | false} id */
export function useUsage(id) {
  const [answer, , again] = useAnswer(id && `/v1/workloads/${id}/usage`);
  useEffect(() => {
    const second = id ? setTimeout(again, 2000) : 0;
    return () => clearTimeout(second);
  }, [id]);
  const last = useRef(/** @type {{ answer?: object, usage: Map<string, any> }} */ ({ usage: new Map() }));
  if (!id) return new Map();
  if (answer && answer !== last.current.answer) {
    /** @param {{ assignment_id: string, at_s: number, cpu_s: number }} one */
    const withShare = (one) => {
      const before = last.current.usage.get(one.assignment_id);
      const isLater = before && one.at_s > before.at_s && one.cpu_s >= before.cpu_s;
      return [one.assignment_id, { ...one, permille: isLater ? 1000 * (one.cpu_s - before.cpu_s) / (one.at_s - before.at_s) : null }];
    };
    last.current = { answer, usage: new Map(answer.items.map(withShare)) };
  }
  return last.current.usage;
}
