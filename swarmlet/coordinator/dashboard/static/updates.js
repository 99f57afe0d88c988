// Gives the nodes the cluster's agent, by waves.
import { html, useEffect, useState } from "./vendor/preact.js";
import { cell, Command, counted, Failure, inOrder, Loading, State, Table, useAnswer, useChange, useMay, useSome } from "./parts.js";

const PATH = "/v1/agents/update";
const BUSY_MS = 2000;
// How far a node is, the most urgent first; each with the state whose look it has.
const PROGRESS = {
  failed: ["failed", "failed"], cannot: ["cannot be updated", "ailing"], restarting: ["restarting", "starting"], downloading: ["downloading", "starting"],
  ready: ["downloaded, waiting its turn", "scheduled"], queued: ["queued", "scheduled"], away: ["offline", "left"], updated: ["updated", "succeeded"],
  current: ["up to date", "succeeded"],
};
const STATES = { running: "is in progress", waiting: "is waiting for its time window", halted: "is halted", stopped: "was stopped", done: "is done" };

export function Updates() {
  const [update, failure, again] = useAnswer(PATH);
  const [plan, setPlan] = useState(null);
  const [change, refusal] = useChange();
  const isAdmin = useMay()("admin");
  const isBusy = ["running", "waiting"].includes(update?.state);
  useEffect(() => {
    const id = isBusy && setInterval(again, BUSY_MS);
    return () => clearInterval(id);
  }, [isBusy]);
  if (!update) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const act = (route, body = {}) => async () => { if (await change("POST", PATH + route, body)) { setPlan(null); again(); } };
  const check = async (event) => {
    event.preventDefault();
    const { where, window: hours } = Object.fromEntries(new FormData(event.target));
    const request = {
      where: where.split(/[\s,]+/).filter(Boolean).map((word) => word.replace(/^([^=!<>]+)=(?!=)/, "$1==")),
      ...(hours.trim() && { window: hours.trim(), timezone: Intl.DateTimeFormat().resolvedOptions().timeZone }),
    };
    const answer = await change("POST", PATH, { ...request, dry_run: true });
    setPlan(answer && { ...answer, request });
  };
  const due = plan && (plan.counts.queued || 0) + (plan.counts.away || 0);
  return html`<${Failure} why=${failure} />
    ${update.state !== "none" && html`<div class="heading"><h2>The update to ${update.version} ${STATES[update.state] || update.state}</h2>
        ${isAdmin && html`<div class="tools">${["halted", "stopped"].includes(update.state) && html`<button type="button" onClick=${act("/retry")}>Try again</button>`}
          ${(isBusy || update.state === "halted") && html`<button type="button" class="danger" onClick=${act("/stop")}>Stop update</button>`}</div>`}</div>
      ${update.reason && html`<p>${update.reason}</p>`}<${Nodes} of=${update} name="The update" />`}
    ${isAdmin && !isBusy && html`<h2>Update nodes</h2><form class="panel steps" onSubmit=${check} onInput=${() => setPlan(null)}>
      <p>Nodes get the coordinator's agent version, a few at a time. If a node does not reconnect, it rolls back, and the update halts.</p>
      <div class="tools"><label>Only nodes with label <input name="where" placeholder="all, or city=berlin" autocapitalize="none" /></label>
        <label>Time window <input name="window" placeholder="now, or 02:00-05:00" /></label></div>
      <div class="tools"><button class=${due ? "" : "primary"}>Check</button>
        ${due > 0 && html`<button type="button" class="primary" onClick=${act("", plan.request)}>Update ${counted(due, "node")} to ${plan.version}</button>`}</div></form>`}
    <${Failure} why=${refusal} />
    ${plan && html`<h2>${due ? "Planned updates" : "No node would be updated"}</h2><${Nodes} of=${plan} name="Planned updates" />`}
    ${isAdmin ? html`<p class="quiet">To install a new release, update the coordinators first: <${Command} text="stratoswarm cluster update --help" /></p>`
    : update.state === "none" && html`<p class="quiet">No node update has run yet</p>`}`;
}

function Nodes({ of: { nodes }, name }) {
  const rank = (one) => Object.keys(PROGRESS).indexOf(one.progress);
  const [shown, more] = useSome([...nodes].sort((a, b) => rank(a) - rank(b) || inOrder(a.name, b.name)), 50);
  return shown.length > 0 && html`<${Table} name=${name} columns=${["Node", "Version", "Status", "Reason"]}>${shown.map((one) => {
    const [words, like] = PROGRESS[one.progress] || [one.progress];
    return html`<tr key=${one.node_uid}><th scope="row"><a href="#/nodes/${one.node_uid}">${one.name}</a></th>${cell("Version", one.version)}
      ${cell("Status", html`<${State} of=${like} words=${words} />`)}${cell("Reason", one.reason || null, "text")}</tr>`;
  })}<//>${more}`;
}
