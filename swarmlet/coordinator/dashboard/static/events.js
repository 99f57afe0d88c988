// What happened to nodes and apps, newest first; who changed what; and who is told of problems.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { Failure, lazy, Loading, Moment, stateName, Tabs, useAnswer, useMay, useSome } from "./parts.js";
import { Find, found } from "./search.js";

const PAGE = 100;
const RECENT = 8;
// What an event says of its subject, where its word does not do, and how it looks.
const WORDS = {
  joined: ["joined", "calm"], ready: ["is ready", "good"], suspect: ["is not responding", "warn"], down: ["is down", "bad"],
  deployed: ["was deployed", "busy"], updated: ["is up to date", "good"], "update-failed": ["could not be updated", "bad"],
  restarted: ["restarted", "warn"], failed: ["failed", "bad"], stopped: ["was stopped", "calm"],
};
// Nodes tell each other of a new one, as the coordinator has done.
const isNews = (one) => one.source !== "gossip" || one.what !== "joined";
const Notifications = lazy(() => import("./notifications.js"), "Notifications");

export function Events({ path: [which], query }) {
  const isAdmin = useMay()("admin");
  const Page = which === "changes" ? Changes : which === "notifications" ? Notifications : Happened;
  return html`<h1>Events</h1>
    <${Tabs} page="events" name="Events" current=${which}
      of=${[["", "What happened"], ["changes", "Who changed what"], ...(isAdmin ? [["notifications", "Notifications"]] : [])]} />
    <${Page} query=${query} />`;
}

function Event({ of: one }) {
  const [words, tone] = (one.source !== "gossip" && WORDS[one.what]) || [stateName(one.what), "calm"];
  const subject = one.workload ? html`<a href="#/workloads/${one.workload_id}">${one.workload}</a>`
    : one.node && html`<a href="#/nodes/${encodeURIComponent(one.node)}">${one.node}</a>`;
  return html`<li class="event"><${Moment} ms=${one.at_ms} /><p>${subject}${one.source === "gossip" && one.node ? ", as other nodes see it: " : " "}
    <span class=${["bad", "warn"].includes(tone) ? tone : ""}>${words}</span>${one.workload && one.node && !one.workload.includes("@") && ` on ${one.node}`}${one.detail && html`<span class="quiet"> · ${one.detail}</span>`}</p></li>`;
}

const Change = ({ of: one }) => html`<li class="event"><${Moment} ms=${one.at_ms} /><p>${one.sentence ?? `${one.actor}: ${one.action} ${one.called || one.subject}`}
  ${!one.sentence && html` <span class="quiet">${one.detail}</span>`}</p></li>`;

/** The last few events, for the first page. */
export function RecentEvents() {
  const events = [...(useTopic("events").rows?.values() || [])].filter(isNews).sort((a, b) => b.sequence - a.sequence).slice(0, RECENT - 2);
  return events.length > 0 && html`<div class="heading"><h2>Recent events</h2><a href="#/events">All events</a></div>
    <ul class="rows recent" aria-label="Recent events">${events.map((one) => html`<${Event} key=${one.sequence} of=${one} />`)}</ul>`;
}

function Happened({ query }) {
  const { rows, failure } = useTopic("events");
  if (failure) return html`<${Failure} why=${failure} />`;
  if (!rows) return html`<${Loading} />`;
  const describe = (one) => `${one.node} ${one.workload || ""} ${one.what} ${WORDS[one.what]?.[0] || ""} ${one.detail}`;
  const shown = found([...rows.values()].filter(isNews), query.find, describe).sort((a, b) => b.sequence - a.sequence);
  return html`<div class="tools filters"><${Find} value=${query.find} example="pi down" /></div>
    ${shown.length === 0 ? html`<p class="quiet">${rows.size ? "No event matches your search" : "No events yet"}</p>`
    : html`<ul class="rows" aria-label="What happened">${shown.map((one) => html`<${Event} key=${one.sequence} of=${one} />`)}</ul>`}`;
}

function Changes() {
  const [isWhole, setWhole] = useState(false);
  return html`<p><label><input type="checkbox" checked=${isWhole} onChange=${() => setWhole(!isWhole)} />
      Include automatic changes</label></p>
    <${AuditLog} key=${isWhole} query=${isWhole ? "verify=false" : "people=true"} />`;
}

/** The audit log, page by page. */
function AuditLog({ query }) {
  const [seen, setSeen] = useState({ items: [], next: "" });
  const [failure, setFailure] = useState(null);
  const more = async () => {
    try {
      const page = await ask("GET", `/v1/audit?${query}&limit=${PAGE}${seen.next && `&after=${seen.next}`}`);
      setSeen({ items: [...seen.items, ...page.items], next: page.next });
    } catch (why) { setFailure(why); }
  };
  useEffect(() => { more(); }, []);
  return html`<${Failure} why=${failure} />
    ${seen.items.length > 0 && html`<ul class="rows" aria-label="Who changed what">
      ${seen.items.map((one) => html`<${Change} key=${one.sequence} of=${one} />`)}</ul>`}
    ${seen.next && html`<p><button type="button" onClick=${more}>Show older</button></p>`}`;
}

/** What happened to one node or workload, and who changed it. */
export function History({ id }) {
  const events = [...(useTopic("events", id).rows?.values() || [])].filter((one) => isNews(one) && !["deployed", "stopped"].includes(one.what));
  const [changes, , again] = useAnswer(`/v1/audit?about=${id}&limit=${PAGE / 4}`);
  useEffect(() => { if (changes) again(); }, [events.length]);
  const [shown, more] = useSome([...events, ...(changes?.items || [])].sort((a, b) => b.at_ms - a.at_ms), RECENT);
  return shown.length > 0 && html`<h2>What happened</h2><ul class="rows" aria-label="What happened">
    ${shown.map((one) => html`<${one.actor ? Change : Event} key=${one.sequence} of=${one} />`)}</ul>${more}`;
}
