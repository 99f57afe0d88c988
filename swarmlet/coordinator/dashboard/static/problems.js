// Problems, one row for each cause and the worst first; those that were put away are folded.
import { html, useState } from "./vendor/preact.js";
import { wayOfProblem } from "./advice.js";
import { Icon } from "./icon.js";
import { Advice, ago, allowed, Failure, inOrder, useChange, useClock, useMay, userOf, useSome } from "./parts.js";

const SHOWN = 10;
const NAMED = 6;
// The kinds that happened at one moment; all others last.
const EVENTS = ["update-failed", "work-failed"];
const RECOVER = "bring the node back online (see its page); if it will not come back, click Recover";

/** With `isOwn` they stand on the page of their workload, and need not lead there. */
export function Problems({ list, isOwn }) {
  const sorted = [...list].sort((a, b) => a.rank - b.rank || inOrder(a.summary, b.summary));
  const [open, away] = [false, true].map((isAway) => sorted.filter((one) => Boolean(one.dismissed_by) === isAway));
  return html`${open.length > 0 && html`<${Rows} list=${open} name="Problems" isOwn=${isOwn} />`}
    ${away.length > 0 && html`<details class="put-away"><summary>${away.length} dismissed</summary>
      <${Rows} list=${away} name="Dismissed" isOwn=${isOwn} /></details>`}`;
}

function Rows({ list, name, isOwn }) {
  const at = useClock(10000);
  const [shown, more] = useSome(list, SHOWN);
  return html`<ul class="rows problems" aria-label=${name}>
    ${shown.map((one) => html`<${Problem} key=${one.problem_id} of=${one} at=${at} isOwn=${isOwn} />`)}</ul>${more}`;
}

function Problem({ of: one, at, isOwn }) {
  const [isOpen, setOpen] = useState(false); // a phone shows two lines at first
  const [change, failure] = useChange();
  const may = useMay();
  const { nodes, workloads, dismissed_by: who } = one;
  const toggle = () => change(who ? "DELETE" : "POST", `/v1/problems/${one.problem_id}/dismissal`, {});
  const sole = nodes.length === 0 && workloads.length === 1;
  const target = sole ? `#/workloads/${workloads[0].workload_id}` : nodes.length === 1 && `#/nodes/${nodes[0].node_uid}`;
  const leads = target && !(sole && isOwn);
  const way = allowed(wayOfProblem(one), may);
  const recoverable = (may("admin") && one.recoverable) || [];
  const advice = recoverable.length ? RECOVER : !way && one.next_step;
  const age = one.since_ms && (EVENTS.includes(one.kind) ? `${ago(one.since_ms, at)} ago` : `for ${ago(one.since_ms, at)}`);
  return html`<li class="problem ${isOpen ? "" : "folded"}">
    <span class=${who ? "calm" : one.is_critical ? "bad" : "warn"} role="img" aria-label=${one.is_critical ? "critical" : "warning"}>
      <${Icon} name=${one.is_critical ? "circle-x" : "triangle-alert"} /></span>
    <div><p>${leads ? html`<a href=${target}><strong>${one.summary}</strong></a>` : html`<strong>${one.summary}</strong>`}
        ${age && html` <time class="quiet" title=${new Date(one.since_ms).toLocaleString()}>${age}</time>`}</p>
      <div class="rest">
        ${one.detail && html`<p>${one.detail}</p>`}
        ${!sole && workloads.length > 0 && html`<${Affected} list=${workloads} />`}
        ${who ? html`<p class="quiet">${userOf(who)} dismissed it ${ago(one.dismissed_ms, at)} ago</p>`
    : advice && html`<${Advice} text=${advice} />`}</div>
      <${Failure} why=${failure} /></div>
    <button type="button" class="unfold" aria-expanded=${isOpen} aria-label="Details: ${one.summary}" onClick=${() => setOpen(!isOpen)}>
      ${isOpen ? "▴" : "▾"}</button>
    <div class="tools rest">
      ${way && !(sole && isOwn) && way.href !== location.hash && html`<a class="button" href=${way.href}>${way.label}</a>`}
      ${recoverable.slice(0, NAMED).map((name) => html`<a key=${name} class="button" href="#/recover/${name}">Recover ${name} ...</a>`)}
      ${nodes.length > 1 && html`<a class="button" href="#/nodes?find=problem:${one.problem_id}">Show nodes</a>`}
      ${may("operator", true) && html`<button type="button" onClick=${toggle}
        aria-label="${who ? "Show again" : "Dismiss"}: ${one.summary}">${who ? "Show again" : "Dismiss"}</button>`}</div></li>`;
}

const Affected = ({ list }) => html`<p>Affected: ${list.slice(0, NAMED).map((one, at) => html`${at > 0 && ", "}
    <a href="#/workloads/${one.workload_id}">${one.name}</a>${" "}
    <span class=${one.running ? "quiet" : "bad"}>${one.running}/${one.wanted}</span>`)}
  ${list.length > NAMED && ` and ${list.length - NAMED} more`}</p>`;
