// People and programs that may use the cluster from other machines: what they may do, and their tokens.
import { html, useState } from "./vendor/preact.js";
import { ago, cell, Command, counted, Failure, inOrder, Loading, OnlyHere, Sure, Table, useAnswer, useChange, useClock, useCluster } from "./parts.js";
import { invites } from "./wire.js";
import { newInvitation, newToken } from "./credentials.js";

const ROLES = {
  viewer: "viewer: can see everything except secrets",
  operator: "operator: can also deploy, change and stop apps",
  admin: "admin: can do everything",
  scraper: "scraper: can only read metrics",
};

// Valid for (days) a token is good, unless one says otherwise.
const DAYS = { person: 365, robot: 90, phone: 90 };

export function People() {
  const [found, failure, again] = useAnswer("/v1/users");
  const cluster = useCluster();
  if (!found && failure) return html`<h1>Users</h1><${Failure} why=${failure} />`;
  if (!found || !cluster) return html`<${Loading} />`;
  const admins = found.items.filter((one) => one.role === "admin");
  const list = [...found.items].sort((a, b) => inOrder(a.name, b.name));
  return html`<h1>Users</h1>
    <${Failure} why=${failure} />
    <${Switch} endpoints=${cluster.api} dashboard=${cluster.dashboard} />
    ${list.length === 0 && html`<p class="quiet">No users yet</p>`}
    <ul class="plain">${list.map((who) => html`<${Person} key=${who.name} of=${who} isLast=${admins.length === 1 && who.role === "admin"} again=${again} />`)}</ul>
    ${(cluster.api.length > 0 || Boolean(cluster.dashboard)) && html`<${LetIn} again=${again} />`}`;
}

/** Opens or closes the port for other machines. */
function Switch({ endpoints, dashboard }) {
  const [note, setNote] = useState("");
  const [isAsking, setAsking] = useState(false);
  const [change, failure] = useChange();
  const isOn = endpoints.length > 0;
  const whenOff = dashboard ? "The command line works only on the coordinator's machine." : "Only the coordinator's machine can manage the cluster.";
  const affected = dashboard
    ? `Users of the API port are disconnected immediately. The dashboard stays available at https://${dashboard}.`
    : "All remote users are disconnected immediately, including you if you are on another machine. You can turn remote access on again from the coordinator's machine.";
  const turn = async (on) => setNote((await change("POST", "/v1/cluster/api", { on }))?.note || "");
  return html`<div class="panel switch"><div><strong id="switch">Remote access</strong>
        <p class="quiet">${isOn ? `Users can connect at ${endpoints.join(", ")} with an invitation or a token.` : `${whenOff} Nodes are not affected.`}</p>
        ${dashboard && html`<p class="quiet">Browsers sign in at https://${dashboard}, whether this switch is on or off.</p>`}
        ${note && html`<p class="warn" role="status">Note: ${note}</p>`}</div>
      <button type="button" role="switch" aria-checked=${isOn} aria-labelledby="switch" onClick=${() => (isOn ? setAsking(true) : turn(true))}></button></div>
    ${isAsking && html`<${Sure} yes="Turn off remote access" act=${() => turn(false)} close=${() => setAsking(false)}
      text=${affected} />`}
    <${Failure} why=${failure} />`;
}

/** Returns what makes somebody a token, an invitation or an address for a browser, and shows it. */
function useCredential(change) {
  const [made, setMade] = useState(null);
  const give = async (name, kind, days) => {
    const path = `/v1/users/${encodeURIComponent(name)}/credentials`;
    const life = { lasts_s: days * 86400 };
    if (kind === "robot") {
      const { token, digest } = await newToken();
      if (await change("POST", path, { digest, ...life })) setMade({ title: `The token of ${name}, valid for ${counted(days, "day")}. Copy it now, because it is not shown again:`, text: token });
      return;
    }
    const { text, link, digest } = await newInvitation();
    const answer = await change("POST", path, { digest, proof: "invitation", ...life });
    if (!answer) return;
    const addresses = answer.endpoints;
    if (kind === "person" && addresses.length > 0) return setMade({ title: `Send this command to ${name}. It works once, within an hour:`, addresses, text: `stratoswarm login ${await text(answer)}` });
    const { qr } = invites() && await change("POST", "/qr", { text: link(answer) }) || {};
    const hint = answer.dashboard
      ? answer.dashboard_is_private && "The browser will warn about the certificate unless it trusts the proxy's own certificate authority."
      : answer.pin && "The browser will warn about the cluster's self-signed certificate: choose Advanced, then Proceed.";
    setMade({ title: `Open this link in the other browser to sign in as ${name}. It works once, within an hour:`, addresses: answer.dashboard ? [] : addresses, text: link(answer), qr, hint });
  };
  return [give, made && html`<div class="panel steps" role="status"><p>${made.title}</p>
    ${made.qr && html`<img class="code" src=${made.qr} alt="The address as a QR code" />`}<${Command} text=${made.text} />
    ${made.hint && html`<p class="quiet">${made.hint}</p>`}<${OnlyHere} addresses=${made.addresses || []} /></div>`];
}

const Scope = ({ value, set, role }) => ["viewer", "operator"].includes(role) && html`<label>Limit to nodes with label <input value=${value}
  placeholder="all, or city=berlin" autocapitalize="none" spellcheck=${false} onInput=${(event) => set(event.target.value.trim())} /></label>`;
const scopeFor = (role, scope) => (["viewer", "operator"].includes(role) && scope !== "all" ? scope : "");
const Role = ({ value, set }) => html`<label>Role <select value=${value} onChange=${(event) => set(event.target.value)}>
  ${Object.entries(ROLES).map(([name, title]) => html`<option value=${name}>${title}</option>`)}</select></label>`;
const Enters = ({ value, set }) => html`<label><input type="checkbox" checked=${value} onChange=${(event) => set(event.target.checked)} />
  Allow exec, cp and port-forward</label>`;

function Person({ of: who, isLast, again }) {
  const [wish, setWish] = useState({});
  const [asking, setAsking] = useState(null);
  const [change, failure] = useChange();
  const [give, made] = useCredential(change);
  const path = `/v1/users/${encodeURIComponent(who.name)}`;
  const { role, exec, scope = "" } = { ...who, ...wish };
  const after = async (answer) => { if (await answer) { setWish({}); again(); } };
  const grant = () => after(change("POST", `${path}/grant`, { role, exec, scope: scopeFor(role, scope) }));
  const last = isLast ? `${who.name} is the last administrator: after this only root and the coordinator's user, on its machine, can administer the cluster.` : "";
  const ask = (event) => {
    event.preventDefault();
    if (isLast && role !== "admin") setAsking({ text: last, yes: "Change the role", act: grant });
    else grant();
  };
  const remove = () => setAsking({
    text: `All tokens of ${who.name} are revoked immediately. ${last}`, yes: `Remove ${who.name}`, act: () => after(change("DELETE", path)),
  });
  return html`<li class="panel"><h2>${who.name} <span class="quiet">${[who.kind === "robot" ? "program or screen" : "person", who.scope, who.suspended && "suspended"].filter(Boolean).join(" · ")}</span></h2>
    <form class="tools" aria-label=${who.name} onSubmit=${ask}>
      <${Role} value=${role} set=${(name) => setWish({ ...wish, role: name })} />
      <${Scope} value=${scope} role=${role} set=${(label) => setWish({ ...wish, scope: label })} />
      <${Enters} value=${exec} set=${(may) => setWish({ ...wish, exec: may })} />
      <button disabled=${role === who.role && exec === who.exec && scope === (who.scope || "")}>Change the role</button>
      <button type="button" onClick=${async () => { await give(who.name, who.kind, DAYS[who.kind]); again(); }}>${who.kind === "robot" ? "Create a token" : "New invitation"}</button>
      ${who.kind === "robot" && html`<button type="button" onClick=${async () => { await give(who.name, "phone", DAYS.phone); again(); }}>New sign-in link</button>`}
      ${who.suspended && html`<button type="button" onClick=${() => after(change("POST", `${path}/resume`, {}))}>Resume</button>`}
      <button type="button" class="danger" onClick=${remove}>Remove ...</button></form>
    ${asking && html`<${Sure} ...${asking} close=${() => setAsking(null)} />`}
    <${Failure} why=${failure} />
    ${made}
    <${Tokens} of=${who} revoke=${(id) => after(change("DELETE", `/v1/credentials/${id}`))} /></li>`;
}

function Tokens({ of: who, revoke }) {
  const at = useClock(10000);
  if (!who.credentials.length) return null;
  return html`<${Table} name="Tokens: ${who.name}" columns=${["Token", "Expires", "Last used", "Action"]}>
    ${who.credentials.map((one) => html`<tr key=${one.credential_id}>
      <th scope="row"><code>${one.credential_id}</code>${one.proof === "invitation" && ` invitation`}</th>
      ${cell("Expires", one.expired ? "expired" : new Date(one.expires_ms).toLocaleString([], { dateStyle: "medium", timeStyle: "short" }))}
      ${cell("Last used", one.used_ms ? `${ago(one.used_ms, at)} ago` : "–")}
      <td class="actions"><button type="button" aria-label="Revoke: ${one.credential_id}" onClick=${() => revoke(one.credential_id)}>Revoke</button></td></tr>`)}<//>`;
}

function LetIn({ again }) {
  const [scope, setScope] = useState("");
  const [kind, setKind] = useState("person");
  const [role, setRole] = useState("viewer");
  const [exec, setExec] = useState(false);
  const hasApi = useCluster()?.api.length > 0;
  const [change, failure] = useChange();
  const [give, made] = useCredential(change);
  const letIn = async (event) => {
    event.preventDefault();
    const given = new FormData(event.target);
    const name = given.get("name").trim();
    if (!await change("POST", "/v1/users", { name, kind: kind === "person" ? kind : "robot", role, exec, scope: scopeFor(role, scope) })) return;
    await give(name, kind, Number(given.get("days")));
    again();
  };
  const choice = (value, title) => html`<label><input type="radio" name="kind" checked=${kind === value} onChange=${() => setKind(value)} /> ${title}</label>`;
  return html`<h2>Add a user</h2><div class="columns"><form class="panel steps" onSubmit=${letIn}>
      <fieldset><legend>Who</legend>${choice("person", hasApi ? "A person, who logs in with stratoswarm" : "A person, who opens this dashboard")}
        ${choice("phone", "My phone or a screen, which opens this dashboard")}${choice("robot", "A program, which gets a token")}</fieldset>
      <label>Name <input name="name" required maxlength="63" autocomplete="off" autocapitalize="none" spellcheck="false" /></label>
      <${Role} value=${role} set=${setRole} /><${Scope} value=${scope} role=${role} set=${setScope} />
      <label>Valid for (days) <input name="days" type="number" min="1" max="3650" required key=${kind} defaultValue=${DAYS[kind]} /></label>
      <${Enters} value=${exec} set=${setExec} />
      <button class="primary">${{ robot: "Create a token", person: "Invite", phone: "Create sign-in link" }[kind]}</button></form>
    <div><${Failure} why=${failure} />${made}</div></div>`;
}
