// @ts-check
// What a deployment would change, and everything that it would expose or be granted.
import { html } from "./vendor/preact.js";
import { Advice, cell, counted, few, State, Table } from "./parts.js";
import { Icon } from "./icon.js";

/** @type {Record<string, string[]>} */
const CHANGES = {
  create: ["new", "running"], update: ["changed", "updating"], scale: ["scaled", "updating"], adjust: ["changed, no restart", "updating"],
  replace: ["recreated", "updating"], unchanged: ["unchanged", "idle"], gone: ["not in the file; keeps running", "idle"],
  remove: ["not in the file; will be stopped", "ailing"],
};
/** @type {Record<string, string[]>} */
const KINDS = {
  port: ["Port", "plug"], domain: ["Domain", "globe"], folder: ["Host folder", "folder"], device: ["Device", "usb"], privilege: ["Privilege", "shield-alert"],
};

/** @param {Change} change */
function remarks({ detail, reason, unserved, domains = {}, privileges = [], exposes, left_volumes: left = [] }) {
  return [
    detail, reason, left.length > 0 && `no longer mounts the volume ${few(left, 3)}`,
    !exposes && privileges.length > 0 && `host access: ${privileges.join(", ")}`,
    ...Object.entries(unserved).map(([port, why]) => `port ${port} is ${why}`),
    ...Object.entries(domains).map(([url, why]) => (why ? `${url} would not be served: ${why}` : !exposes && url)),
  ].filter(Boolean).join("; ");
}

/** `where` has the conditions for the devices of a fleet. @param {{ of: Plan, where?: string[] }} props */
export function Plan({ of: { app, items, devices }, where }) {
  const isFleet = devices !== undefined;
  /** @param {Change} one */
  const row = (one) => {
    const [words, state] = CHANGES[one.change] || [one.change, "idle"];
    return html`<tr key=${one.name}><th scope="row"><strong>${one.name}</strong></th>${cell("Change", html`<${State} of=${state} words=${words} isPlain />`)}
      ${!isFleet && cell("Node", few(Object.keys(one.nodes), 4) || null, "short")}
      ${cell("", html`${remarks(one)}${one.remedy && html`<${Advice} text=${one.remedy} />`}`, "text")}</tr>`;
  };
  return html`<h2>What would change${app && ` in ${app}`}</h2>
    ${isFleet && html`<p>This is a fleet of <strong>${counted(devices, "device")}</strong>${where && html` with <code>${where.join(", ")}</code>`}. Each runs the whole app.</p>`}
    <${Table} name="Changes" columns=${["Service", "Change", ...(isFleet ? [] : ["Node"]), "Details"]}>${items.map(row)}<//>
    ${items.some((one) => one.exposes) && html`<${Exposures} of=${items} />`}`;
}

/** @param {{ of: Change[] }} props */
function Exposures({ of: changes }) {
  const all = changes.flatMap(({ name, exposes = [] }) => exposes.map((one) => ({ ...one, name })));
  /** @param {Exposure} one */
  const reach = ({ kind, public: isPublic, admits }) => (admits.length > 0 && !admits.includes("anyone")
    ? html`<${State} of="idle" words=${`${few(admits.map((one) => (one === "private" ? "private networks" : one)), 2)} only`} isPlain />`
    : isPublic ? html`<${State} of="ailing" words="public address" />`
    : kind === "privilege" ? html`<${State} of="ailing" words="root on the node" />`
    : ["port", "domain"].includes(kind) && html`<${State} of="idle" words=${isPublic === false ? "private address" : "may be public"} isPlain />`);
  return html`<h2>What would be exposed or granted</h2>
    ${all.length === 0 ? html`<p class="panel quiet">No ports, domains, host folders, devices or privileges.</p>`
    : html`<ul class="rows exposures" aria-label="Exposed or granted">${all.map((one) => {
      const [title, icon] = KINDS[one.kind] || [one.kind, "circle-alert"];
      return html`<li><${Icon} name=${icon} /><div><strong>${title} ${one.what}</strong> <span class="quiet">for ${one.name}${one.is_new ? "" : ", as before"}</span>
        <p class="quiet">${[one.machine && `on ${one.machine}`, one.address && `at ${one.address}`].filter(Boolean).join(" ")}${one.note && `${one.machine || one.address ? "; " : ""}${one.note}`}</p></div>
        ${reach(one)}</li>`;
    })}</ul>`}`;
}

/** @param {{ list: string[] }} props */
export const Warnings = ({ list }) => list.length > 0 && html`<h2>Warnings</h2><ul class="rows exposures" aria-label="Warnings">${list.map((text) => html`
  <li><span class="warn"><${Icon} name="triangle-alert" /></span><div>${text}</div></li>`)}</ul>`;
