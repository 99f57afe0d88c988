// Changes one node or all that are ticked: their labels, and whether they get work.
import { html, useState } from "./vendor/preact.js";
import { counted, Failure, few, Sure } from "./parts.js";
import { useEach } from "./each.js";

/** Returns the labels of `city=berlin old-`, as the command line takes them; null if a word is neither. */
function labelsOf(text) {
  const pairs = text.trim().split(/\s+/).map((word) => /^([^=]+)=(.*)$/.exec(word) || /^([^=]+)-$/.exec(word));
  return pairs.includes(null) ? null : Object.fromEntries(pairs.map(([, key, value]) => [key, value ?? null]));
}

/** The labels of some nodes; with `isMany`, whether they get work too. */
export function Selection({ nodes, isMany }) {
  const [each, status, failure, refuse, refused] = useEach(nodes, "node", (node) => `/v1/nodes/${node.node_uid}`);
  const [asked, setAsked] = useState(null);
  const leaving = refused.filter(([, why]) => why.fields?.stops);
  const label = async (event) => {
    event.preventDefault();
    const box = event.target.elements.labels;
    const labels = labelsOf(box.value);
    setAsked(labels);
    if (!labels) refuse("Write KEY=VALUE to set a label, and KEY- to remove one");
    else if (await each("PATCH", "labels", { labels })) box.value = "";
  };
  const be = (availability, title) => html`<button type="button" onClick=${() => each("POST", "availability", { availability })}>${title}</button>`;
  return html`<form class="tools" onSubmit=${label}>
      ${isMany && html`<strong>${counted(nodes.length, "node")}</strong>
        ${be("cordoned", "Cordon")}${be("draining", "Drain")}${be("active", "Uncordon")}`}
      <input name="labels" required aria-label="Labels to set or remove" placeholder="city=berlin old-" autocapitalize="none" spellcheck=${false} />
      <button>Label</button>${status}</form>
    <${Failure} why=${refused.length ? refused.find(([, why]) => !why.fields?.stops)?.[1] : failure} />
    ${leaving.length > 0 && html`<${Sure} yes="Change the labels of ${counted(leaving.length, "node")}" close=${() => refuse("")}
      text="This stops ${few(leaving.map(([{ name }, { fields }]) => `${fields.stops} on ${name}`), 5)}. The data is kept."
      act=${() => each("PATCH", "labels", { labels: asked, stop_apps: true }, leaving.map(([node]) => node))} />`}`;
}
