// @ts-check
// The icons. Each stands beside words that say the same, so screen readers skip it.
import { h } from "./vendor/preact.js";
import ICONS from "./vendor/icons.js";

/** @param {{ name: string }} props */
export function Icon({ name }) {
  const parts = /** @type {Record<string, any[][]>} */ (ICONS)[name];
  return h("svg", { class: `icon ${name}`, viewBox: "0 0 24 24", "aria-hidden": "true" }, parts.map(([tag, attributes]) => h(tag, attributes)));
}
