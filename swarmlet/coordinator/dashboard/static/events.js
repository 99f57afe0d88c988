// What happened to nodes, newest first, and who changed what.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { ago, cell, Failure, Loading, stateName, Table, Tabs, useClock } from "./parts.js";
import { Find, found } from "./search.js";

const PAGE = 100;
// Records of the audit log whose names do not explain themselves.
const ACTIONS = { "readmit-node": "changed what a device may be given" };

export function Events({ path: [which], query }) {
  return html`<h1>Events</h1>
    <${Tabs} page="events" name="Events" current=${which} of=${[["", "What happened"], ["changes", "Who changed what"]]} />
    ${which === "changes" ? html`<${Changes} />` : html`<${Happened} query=${query} />`}`;
}

function Happened({ query }) {
  const { rows, failure } = useTopic("events");
  const at = useClock(5000);
  if (failure) return html`<${Failure} why=${failure} />`;
  if (!rows) return html`<${Loading} />`;
  const describe = (one) => `${one.node} ${one.what} ${stateName(one.what)} ${one.detail}`;
  const shown = found([...rows.values()], query.find, describe).sort((a, b) => b.sequence - a.sequence);
  return html`<div class="tools filters"><${Find} value=${query.find} example="pi down" /></div>
    ${shown.length === 0 ? html`<p class="quiet">Nothing</p>` : html`
    <${Table} name="What happened" columns=${["Ago", "Device", "Event", "Detail"]}>
      ${shown.map((one) => html`<tr key=${one.sequence}>${cell("Ago", moment(one.at_ms, at))}
        ${cell("Device", one.node)}${cell("Event", stateName(one.what))}${cell("Detail", one.detail, "text")}</tr>`)}<//>`}`;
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
    <${Table} name="Who changed what" columns=${["Ago", "Who", "Change", "Of what", "Detail"]}>
      ${seen.items.map((one) => html`<tr key=${one.sequence}>${cell("Ago", moment(one.at_ms, at))}${cell("Who", one.actor)}
        ${cell("Change", ACTIONS[one.action] || one.action)}
        ${cell("Of what", one.called || one.subject, "text")}${cell("Detail", one.detail, "text")}</tr>`)}<//>
    ${seen.next && html`<p><button type="button" onClick=${more}>Older ones</button></p>`}`;
}
