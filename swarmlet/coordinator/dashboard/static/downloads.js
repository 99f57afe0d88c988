// @ts-check
// What the devices of a fleet would download for a deployment. The coordinator may need minutes to find that out.
import { html, useEffect, useState } from "./vendor/preact.js";
import { counted, few, size } from "./parts.js";
import { followPrice } from "./deploying.js";
import { Icon } from "./icon.js";

/** @param {{ of: import("./deploying.js").Translation }} props */
export function Downloads({ of: checked }) {
  const [line, setLine] = useState(/** @type {PriceLine} */ ({}));
  useEffect(() => {
    let isShown = true;
    setLine({});
    (async () => {
      for await (const next of followPrice(checked)) {
        if (!isShown) return;
        setLine((/** @type {PriceLine} */ last) => (next.found && !last.doing ? last : next));
      }
    })().catch((why) => isShown && setLine({ doing: `Unknown: ${why.what}` }));
    return () => { isShown = false; };
  }, [checked]);
  const { doing, downloads = [], unpriced = {} } = /** @type {PriceLine} */ (line);
  if (!doing && downloads.length + Object.keys(unpriced).length === 0) return null;
  const total = downloads.reduce((sum, one) => sum + one.size * one.nodes.length, 0);
  return html`<h2>What the devices would download${total > 0 && `: ${size(total)} in all`}</h2>
    ${doing ? html`<p class="panel quiet">${doing}</p>` : html`<ul class="rows exposures" aria-label="Downloads">
      ${downloads.map(({ nodes, size: bytes, whole, space, lacking = [] }) => html`<li><span class=${lacking.length ? "warn" : ""}><${Icon} name=${lacking.length ? "triangle-alert" : "download"} /></span>
        <div><strong>${size(bytes)}</strong> for ${nodes.length > 1 && "each of "}${few(nodes, 3)}${bytes < whole && html` <span class="quiet">(${size(whole)} without deltas)</span>`}
        ${lacking.length > 0 && html`<p>About ${size(bytes + space)} of disk space are needed, more than is free on ${counted(lacking.length, "device")}: ${few(lacking, 10)}.</p>`}</div></li>`)}
      ${Object.entries(unpriced).map(([image, why]) => html`<li><${Icon} name="globe" /><div>Each device pulls <strong>${image}</strong> from its registry, without deltas.
        <p class="quiet">${why}</p></div></li>`)}</ul>`}`;
}
