// What happened to nodes, newest first, and who changed what.
import { html, useEffect, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { ask, useTopic } from "./wire.js";
import { ago, cell, Failure, Loading, stateName, Table, useClock } from "./parts.js";

const PAGE = 100;
// Records of the audit log whose names do not explain themselves.
const ACTIONS = { "readmit-node": "readmitted" };

export function Events({ path: [which] }) {
  const link = (name, key) => html`<a href="#/events${name && `/${name}`}" aria-current=${(which || "") === name ? "page" : undefined}>${say(key)}</a>`;
  return html`<h1>${say("events")}</h1>
    <nav class="choice" aria-label=${say("events")}>${link("", "happened")}${link("changes", "changes")}</nav>
    ${which === "changes" ? html`<${Changes} />` : html`<${Happened} />`}`;
}

function Happened() {
  const { rows, failure } = useTopic("events");
  const [asked, setAsked] = useState("");
  const at = useClock(5000);
  if (failure) return html`<${Failure} why=${failure} />`;
  if (!rows) return html`<${Loading} />`;
  const wanted = asked.trim().toLowerCase();
  const shown = [...rows.values()].sort((a, b) => b.sequence - a.sequence).filter((one) => `${one.node} ${one.what} ${stateName(one.what)} ${one.detail}`.toLowerCase().includes(wanted));
  return html`<form class="tools" onSubmit=${(event) => event.preventDefault()}>
      <label>${say("find")} <input type="search" value=${asked} onInput=${(event) => setAsked(event.target.value)} /></label></form>
    ${shown.length === 0 ? html`<p class="quiet">${say("nothing")}</p>` : html`
    <${Table} name=${say("happened")} columns=${["when", "device1", "event", "detail"]}>
      ${shown.map((one) => html`<tr key=${one.sequence}>${cell("when", moment(one.at_ms, at))}
        ${cell("device1", one.node)}${cell("event", stateName(one.what))}${cell("detail", one.detail, "text")}</tr>`)}<//>`}`;
}

const moment = (ms, at) => html`<time title=${new Date(ms).toLocaleString()}>${ago(ms, at)}</time>`;

/** The audit log, page by page. */
function Changes() {
  const [seen, setSeen] = useState({ items: [], next: "" });
  const [failure, setFailure] = useState(null);
  const more = async () => {
    try {
      const page = await ask("GET", `/v1/audit?verify=false&limit=${PAGE}${seen.next && `&after=${seen.next}`}`);
      setSeen({ items: [...seen.items, ...page.items], next: page.next });
    } catch (why) { setFailure(why); }
  };
  useEffect(() => { more(); }, []);
  const at = useClock(30000);
  return html`<${Failure} why=${failure} />
    <${Table} name=${say("changes")} columns=${["when", "who", "change", "subject", "detail"]}>
      ${seen.items.map((one) => html`<tr key=${one.sequence}>${cell("when", moment(one.at_ms, at))}${cell("who", one.actor)}
        ${cell("change", ACTIONS[one.action] ? say(ACTIONS[one.action]) : one.action)}${cell("subject", one.called || one.subject, "text")}${cell("detail", one.detail, "text")}</tr>`)}<//>
    ${seen.next && html`<p><button type="button" onClick=${more}>${say("older")}</button></p>`}`;
}
