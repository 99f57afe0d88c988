// @ts-check
// The variables and secrets that fleets fill in on one node.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { cell, Failure, inOrder, Sure, Table, useMay, useTask } from "./parts.js";
import { packed } from "./credentials.js";
import { Icon } from "./icon.js";

const PLAIN = { spellcheck: false, autocapitalize: "none", autocomplete: "off" };
const part = encodeURIComponent;

/** @typedef {{ isSecret: boolean, name: string, value?: string, isRemoved?: boolean }} Value A value that is being set or removed. */

/** Returns the values and the fleets of a node, once they are known. @param {string} node @returns {Values | undefined} */
export const useValues = (node) => [...(useTopic("values", node).rows?.values() || [])][0];

/** `wanted` has the variables of a fleet, which are listed even without a value. @param {{ node: string, wanted?: string[] }} props */
export function NodeValues({ node, wanted = [] }) {
  const values = useValues(node);
  const [asked, setAsked] = useState(/** @type {Value | null} */ (null));
  const task = useTask();
  const may = useMay();
  if (!values) return null;
  const variables = new Map(Object.entries(values.variables));
  /** @type {Value[]} */
  const list = [
    ...[...new Set([...wanted, ...variables.keys()])].sort(inOrder).map((name) => ({ isSecret: false, name, value: variables.get(name) })),
    ...values.secrets.map((name) => ({ isSecret: true, name, value: "" })),
  ];
  /** @param {Value} one */
  const save = ({ isSecret, name, value = "", isRemoved }) => task.run("Saving ...", async () => {
    const path = `/v1/nodes/${part(node)}`;
    if (!isSecret) await ask("PATCH", `${path}/variables`, { variables: { [name]: isRemoved ? null : value } });
    else await ask(isRemoved ? "DELETE" : "PUT", `${path}/secrets/${part(name)}`, isRemoved ? {} : { value: packed(new TextEncoder().encode(value)) });
    setAsked(null);
  });
  /** @param {Value} one */
  const shown = ({ isSecret, value }) => (value === undefined ? html`<span class="warn">not set</span>`
    : isSecret || !may("operator") ? html`<span class="quiet">hidden</span>` : html`<code class="lines">${value}</code>`);
  /** @param {Value} one */
  const row = (one) => html`<tr key="${one.isSecret} ${one.name}"><th scope="row"><code>${one.name}</code></th>
    ${cell("Type", one.isSecret ? "secret" : "variable")}${cell("Value", shown(one), "text")}
    <td class="actions">${may(one.isSecret ? "admin" : "operator") && html`
      <button type="button" aria-label="Edit ${one.name}" onClick=${() => setAsked(one)}>Edit</button>
      ${one.value !== undefined && html`<button type="button" class="danger" aria-label="Remove ${one.name} ..."
        onClick=${() => setAsked({ ...one, isRemoved: true })}>Remove ...</button>`}`}</td></tr>`;
  /** @param {string} title @param {boolean} isSecret */
  const add = (title, isSecret) => html`<button type="button" onClick=${() => setAsked({ isSecret, name: "" })}><${Icon} name="plus" />${title}</button>`;
  return html`<div class="heading"><h2>Variables and secrets</h2>
      <div class="tools">${may("operator") && add("Add a variable", false)}${may("admin") && add("Add a secret", true)}</div></div>
    <div>${asked && (asked.isRemoved ? html`<${Sure} key=${asked.name} yes="Remove ${asked.name}" close=${() => setAsked(null)} act=${() => save(asked)}
        text=${asked.isSecret ? `${values.node} will use the cluster's ${asked.name}, if there is one. Its own value cannot be recovered.`
    : `A fleet that needs ${asked.name} and has no default for it cannot be updated on ${values.node}.`} />`
    : html`<${Form} key="${asked.isSecret} ${asked.name}" of=${asked} node=${values.node} save=${save} close=${() => setAsked(null)} />`)}
      <${Failure} why=${task.failure} /></div>
    <div>${list.length ? html`<${Table} name="Values of ${values.node}" columns=${["Name", "Type", "Value", "Action"]}>${list.map(row)}<//>`
    : html`<p class="quiet">${values.node} has no variables or secrets of its own</p>`}</div>`;
}

/** @param {{ of: Value, node: string, save: (one: Value) => void, close: () => void }} props */
function Form({ of: one, node, save, close }) {
  const form = useRef(/** @type {HTMLFormElement | null} */ (null));
  const [name, setName] = useState(one.name);
  const [value, setValue] = useState(one.value || "");
  useEffect(() => { form.current?.querySelector(one.name ? "textarea" : "input")?.focus(); }, []);
  const kind = one.isSecret ? "secret" : "variable";
  return html`<form class="panel confirm steps whole-width" ref=${form} aria-label="Set a ${kind}"
    onSubmit=${(/** @type {Event} */ event) => { event.preventDefault(); save({ ...one, name: name.trim(), value }); }}>
    <label>Name <input ...${PLAIN} required value=${name} readOnly=${Boolean(one.name)} pattern=".*[^. ].*"
      onInput=${(/** @type {FieldEvent} */ event) => setName(event.target.value)} /></label>
    <label>${one.isSecret ? "Value (never shown again)" : "Value"} <textarea ...${PLAIN} required=${one.isSecret} rows="2" value=${value}
      onInput=${(/** @type {FieldEvent} */ event) => setValue(event.target.value)} /></label>
    <p class="quiet">Services of fleets that use this ${kind} restart on ${node} only.</p>
    <div class="tools"><button class="primary">Save ${kind}</button><button type="button" onClick=${close}>Cancel</button></div></form>`;
}
