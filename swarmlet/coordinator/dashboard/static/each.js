// Makes one change to each of many nodes or apps.
import { html, useRef, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { counted, few } from "./parts.js";

// Requests that are on their way at a time.
const AT_ONCE = 4;

/** Returns what makes one change to each of some rows, what came of it, and each refused row with its reason; a refusal stops no other. */
export function useEach(rows, noun, pathOf) {
  const [seen, setSeen] = useState({});
  const isBusy = useRef(false);
  const each = async (method, route, body, some = rows) => {
    if (isBusy.current) return false;
    isBusy.current = true;
    setSeen({ said: "Working ..." });
    const left = [...some];
    const refused = [];
    await Promise.all(Array.from({ length: AT_ONCE }, async () => {
      while (left.length) {
        const row = left.shift();
        await ask(method, `${pathOf(row)}/${route}`, body).catch((why) => refused.push([row, why]));
      }
    }));
    isBusy.current = false;
    const others = refused.length ? `; refused for ${few(refused.map(([{ name }]) => name), 5)}` : "";
    setSeen({ said: `Changed ${counted(some.length - refused.length, noun)}${others}.`, failure: refused[0]?.[1], refused });
    return refused.length === 0;
  };
  return [each, html`<span role="status" class="quiet">${seen.said}</span>`, seen.failure, (what) => setSeen({ failure: what && { what } }), seen.refused || []];
}

/** Returns the ticked keys, and what ticks some or takes their ticks away. */
export function useTicks() {
  const [ticked, setTicked] = useState(new Set());
  return [ticked, (keys, isOn) => setTicked((before) => {
    const after = new Set(before);
    keys.forEach((key) => (isOn ? after.add(key) : after.delete(key)));
    return after;
  })];
}
