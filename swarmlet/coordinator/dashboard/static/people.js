// People and programs that may use the cluster from other machines: what they may do, and their tokens.
import { html, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { useTopic } from "./wire.js";
import { ago, cell, Command, Failure, inOrder, Loading, OnlyHere, Sure, Table, useAnswer, useChange, useClock } from "./parts.js";
import { newInvitation, newToken } from "./credentials.js";

const ROLES = ["viewer", "operator", "admin", "scraper"];

export function People() {
  const [found, failure, again] = useAnswer("/v1/users");
  const cluster = [...(useTopic("cluster").rows?.values() || [])][0];
  if (!found && failure) return html`<h1>${say("people")}</h1><${Failure} why=${failure} />`;
  if (!found || !cluster) return html`<${Loading} />`;
  const admins = found.items.filter((one) => one.role === "admin");
  const list = [...found.items].sort((a, b) => inOrder(a.name, b.name));
  return html`<h1>${say("people")}</h1>
    <${Failure} why=${failure} />
    ${list.length === 0 && html`<p class="quiet">${say("nobody")}</p>`}
    <ul class="plain">${list.map((who) => html`<${Person} key=${who.name} of=${who} isLast=${admins.length === 1 && who.role === "admin"} again=${again} />`)}</ul>
    ${cluster.api.length ? html`<${LetIn} again=${again} />`
    : html`<p>${say("apiOff")} <${Command} text="stratoswarm up --api 0.0.0.0" /></p>`}`;
}

/** Returns what makes somebody a token or an invitation, and shows it. */
function useCredential(change) {
  const [made, setMade] = useState(null);
  const give = async ({ name, kind }) => {
    const path = `/v1/users/${encodeURIComponent(name)}/credentials`;
    if (kind === "robot") {
      const { token, digest } = await newToken();
      if (await change("POST", path, { digest })) setMade({ name, key: "tokenOf", text: token });
    } else {
      const { text, digest } = await newInvitation();
      const answer = await change("POST", path, { digest, proof: "invitation", lasts_s: 365 * 86400 });
      if (answer) setMade({ name, key: "invited", addresses: answer.endpoints, text: `stratoswarm login ${await text(answer)}` });
    }
  };
  return [give, made && html`<div class="panel" role="status"><p>${say(made.key, made)}</p><${Command} text=${made.text} />
    <${OnlyHere} addresses=${made.addresses || []} /></div>`];
}

const Role = ({ value, set }) => html`<label>${say("role")} <select value=${value} onChange=${(event) => set(event.target.value)}>
  ${ROLES.map((name) => html`<option value=${name}>${say(name)}</option>`)}</select></label>`;
const Enters = ({ value, set }) => html`<label><input type="checkbox" checked=${value} onChange=${(event) => set(event.target.checked)} />
  ${say("mayEnter")}</label>`;

function Person({ of: who, isLast, again }) {
  const [wish, setWish] = useState({});
  const [asking, setAsking] = useState(null);
  const [change, failure] = useChange();
  const [give, made] = useCredential(change);
  const path = `/v1/users/${encodeURIComponent(who.name)}`;
  const { role, exec } = { ...who, ...wish };
  const after = async (answer) => { if (await answer) { setWish({}); again(); } };
  const grant = () => after(change("POST", `${path}/grant`, { role, exec }));
  const last = isLast ? say("lastAdmin", who) : "";
  const ask = (event) => {
    event.preventDefault();
    if (isLast && role !== "admin") setAsking({ text: last, yes: say("grant"), act: grant });
    else grant();
  };
  const remove = () => setAsking({
    text: `${say("removeUserMeans", who)} ${last}`, yes: say("removeNow", who), act: () => after(change("DELETE", path)),
  });
  return html`<li class="panel"><h2>${who.name} <span class="quiet">${[say(who.kind), who.scope].filter(Boolean).join(" · ")}</span></h2>
    <form class="tools" aria-label=${who.name} onSubmit=${ask}>
      <${Role} value=${role} set=${(name) => setWish({ ...wish, role: name })} />
      <${Enters} value=${exec} set=${(may) => setWish({ ...wish, exec: may })} />
      <button disabled=${role === who.role && exec === who.exec}>${say("grant")}</button>
      <button type="button" onClick=${async () => { await give(who); again(); }}>${say(who.kind === "robot" ? "makeToken" : "inviteAgain")}</button>
      <button type="button" class="danger" onClick=${remove}>${say("remove")}</button></form>
    ${asking && html`<${Sure} ...${asking} close=${() => setAsking(null)} />`}
    <${Failure} why=${failure} />
    ${made}
    <${Tokens} of=${who} revoke=${(id) => after(change("DELETE", `/v1/credentials/${id}`))} /></li>`;
}

function Tokens({ of: who, revoke }) {
  const at = useClock(10000);
  if (!who.credentials.length) return null;
  return html`<${Table} name="${say("tokens")}: ${who.name}" columns=${["token", "goodFor", "used", "revokeIt"]}>
    ${who.credentials.map((one) => html`<tr key=${one.credential_id}>
      <th scope="row"><code>${one.credential_id}</code>${one.proof === "invitation" && ` ${say("invitation")}`}</th>
      ${cell("goodFor", one.expired ? say("expired") : ago(at, one.expires_ms))}
      ${cell("used", one.used_ms ? ago(one.used_ms, at) : "–")}
      <td><button type="button" aria-label="${say("revokeIt")}: ${one.credential_id}" onClick=${() => revoke(one.credential_id)}>${say("revokeIt")}</button></td></tr>`)}<//>`;
}

function LetIn({ again }) {
  const [kind, setKind] = useState("person");
  const [role, setRole] = useState("viewer");
  const [exec, setExec] = useState(false);
  const [change, failure] = useChange();
  const [give, made] = useCredential(change);
  const letIn = async (event) => {
    event.preventDefault();
    const name = new FormData(event.target).get("name").trim();
    if (!await change("POST", "/v1/users", { name, kind, role, exec })) return;
    await give({ name, kind });
    again();
  };
  const choice = (value, key) => html`<label><input type="radio" name="kind" checked=${kind === value} onChange=${() => setKind(value)} /> ${say(key)}</label>`;
  return html`<h2>${say("letIn")}</h2><form class="panel steps" onSubmit=${letIn}>
      <fieldset><legend>${say("who")}</legend>${choice("person", "aPerson")}${choice("robot", "aRobot")}</fieldset>
      <label>${say("name")} <input name="name" required maxlength="63" autocomplete="off" autocapitalize="none" spellcheck="false" /></label>
      <${Role} value=${role} set=${setRole} /><${Enters} value=${exec} set=${setExec} />
      <button class="primary">${say(kind === "robot" ? "makeToken" : "invite")}</button></form>
    <${Failure} why=${failure} />
    ${made}`;
}
