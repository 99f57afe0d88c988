// Changes one device or all that are ticked: their labels, and whether they get work.
import { html, useRef, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { counted, Failure, few } from "./parts.js";

// Requests that are on their way at a time.
const AT_ONCE = 4;

/** Returns the labels of `city=berlin old-`, as the command line takes them; null if a word is neither. */
function labelsOf(text) {
  const pairs = text.trim().split(/\s+/).map((word) => /^([^=]+)=(.*)$/.exec(word) || /^([^=]+)-$/.exec(word));
  return pairs.includes(null) ? null : Object.fromEntries(pairs.map(([, key, value]) => [key, value ?? null]));
}

/** Returns what makes one change to each of some devices, and what came of it; a refusal stops no other. */
function useEach(nodes) {
  const [seen, setSeen] = useState({});
  const isBusy = useRef(false);
  const each = async (method, route, body) => {
    if (isBusy.current) return false;
    isBusy.current = true;
    setSeen({ said: "One moment ..." });
    const left = [...nodes];
    const refused = [];
    await Promise.all(Array.from({ length: AT_ONCE }, async () => {
      while (left.length) {
        const node = left.shift();
        await ask(method, `/v1/nodes/${node.node_uid}/${route}`, body).catch((why) => refused.push([node.name, why]));
      }
    }));
    isBusy.current = false;
    const others = refused.length ? `; refused for ${few(refused.map(([name]) => name), 5)}` : "";
    setSeen({ said: `Changed ${counted(nodes.length - refused.length, "device")}${others}.`, failure: refused[0]?.[1] });
    return refused.length === 0;
  };
  return [each, html`<span role="status" class="quiet">${seen.said}</span>`, seen.failure, (what) => setSeen({ failure: { what } })];
}

/** The labels of some devices; with `isMany`, whether they get work too. */
export function Selection({ nodes, isMany }) {
  const [each, status, failure, refuse] = useEach(nodes);
  const label = async (event) => {
    event.preventDefault();
    const box = event.target.elements.labels;
    const labels = labelsOf(box.value);
    if (!labels) refuse("Write KEY=VALUE to set a label, and KEY- to remove one");
    else if (await each("PATCH", "labels", { labels })) box.value = "";
  };
  const be = (availability, title) => html`<button type="button" onClick=${() => each("POST", "availability", { availability })}>${title}</button>`;
  return html`<form class="tools" onSubmit=${label}>
      ${isMany && html`<strong>${counted(nodes.length, "device")}</strong>
        ${be("cordoned", "No new work")}${be("draining", "Move work away")}${be("active", "Give work again")}`}
      <input name="labels" required aria-label="Labels to set or remove" placeholder="city=berlin old-" autocapitalize="none" spellcheck=${false} />
      <button>Label</button>${status}</form><${Failure} why=${failure} />`;
}
