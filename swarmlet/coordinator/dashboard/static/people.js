// People and programs that may use the cluster from other machines: what they may do, and their tokens.
import { html, useState } from "./vendor/preact.js";
import { ago, cell, Command, Failure, inOrder, Loading, OnlyHere, Sure, Table, useAnswer, useChange, useClock, useCluster } from "./parts.js";
import { newInvitation, newToken } from "./credentials.js";

const ROLES = {
  viewer: "viewer: sees everything but secrets",
  operator: "operator: also runs, changes and stops work",
  admin: "admin: does everything",
  scraper: "scraper: reads the metrics alone",
};

export function People() {
  const [found, failure, again] = useAnswer("/v1/users");
  const cluster = useCluster();
  if (!found && failure) return html`<h1>People</h1><${Failure} why=${failure} />`;
  if (!found || !cluster) return html`<${Loading} />`;
  const admins = found.items.filter((one) => one.role === "admin");
  const list = [...found.items].sort((a, b) => inOrder(a.name, b.name));
  return html`<h1>People</h1>
    <${Failure} why=${failure} />
    ${list.length === 0 && html`<p class="quiet">Nobody uses the cluster from another machine yet</p>`}
    <ul class="plain">${list.map((who) => html`<${Person} key=${who.name} of=${who} isLast=${admins.length === 1 && who.role === "admin"} again=${again} />`)}</ul>
    ${cluster.api.length ? html`<${LetIn} again=${again} />`
    : html`<p>Only the coordinator's machine uses the cluster. To let others in, start the coordinator with a port for them:${" "}
      <${Command} text="stratoswarm up --api 0.0.0.0" /></p>`}`;
}

/** Returns what makes somebody a token or an invitation, and shows it. */
function useCredential(change) {
  const [made, setMade] = useState(null);
  const give = async ({ name, kind }) => {
    const path = `/v1/users/${encodeURIComponent(name)}/credentials`;
    if (kind === "robot") {
      const { token, digest } = await newToken();
      if (await change("POST", path, { digest })) setMade({ title: `The token of ${name}, good for 90 days. Nobody can show it again:`, text: token });
    } else {
      const { text, digest } = await newInvitation();
      const title = `${name} runs this on the other machine, once, within an hour:`;
      const answer = await change("POST", path, { digest, proof: "invitation", lasts_s: 365 * 86400 });
      if (answer) setMade({ title, addresses: answer.endpoints, text: `stratoswarm login ${await text(answer)}` });
    }
  };
  return [give, made && html`<div class="panel" role="status"><p>${made.title}</p><${Command} text=${made.text} />
    <${OnlyHere} addresses=${made.addresses || []} /></div>`];
}

const Role = ({ value, set }) => html`<label>Role <select value=${value} onChange=${(event) => set(event.target.value)}>
  ${Object.entries(ROLES).map(([name, title]) => html`<option value=${name}>${title}</option>`)}</select></label>`;
const Enters = ({ value, set }) => html`<label><input type="checkbox" checked=${value} onChange=${(event) => set(event.target.checked)} />
  May go inside replicas (exec, cp, port-forward)</label>`;

function Person({ of: who, isLast, again }) {
  const [wish, setWish] = useState({});
  const [asking, setAsking] = useState(null);
  const [change, failure] = useChange();
  const [give, made] = useCredential(change);
  const path = `/v1/users/${encodeURIComponent(who.name)}`;
  const { role, exec } = { ...who, ...wish };
  const after = async (answer) => { if (await answer) { setWish({}); again(); } };
  const grant = () => after(change("POST", `${path}/grant`, { role, exec }));
  const last = isLast ? `${who.name} is the last administrator: after this only root and the coordinator's user, on its machine, can administer the cluster.` : "";
  const ask = (event) => {
    event.preventDefault();
    if (isLast && role !== "admin") setAsking({ text: last, yes: "Change the role", act: grant });
    else grant();
  };
  const remove = () => setAsking({
    text: `All tokens of ${who.name} end at once. ${last}`, yes: `Remove ${who.name}`, act: () => after(change("DELETE", path)),
  });
  return html`<li class="panel"><h2>${who.name} <span class="quiet">${[who.kind === "robot" ? "program" : "person", who.scope].filter(Boolean).join(" · ")}</span></h2>
    <form class="tools" aria-label=${who.name} onSubmit=${ask}>
      <${Role} value=${role} set=${(name) => setWish({ ...wish, role: name })} />
      <${Enters} value=${exec} set=${(may) => setWish({ ...wish, exec: may })} />
      <button disabled=${role === who.role && exec === who.exec}>Change the role</button>
      <button type="button" onClick=${async () => { await give(who); again(); }}>${who.kind === "robot" ? "Make a token" : "New invitation"}</button>
      <button type="button" class="danger" onClick=${remove}>Remove ...</button></form>
    ${asking && html`<${Sure} ...${asking} close=${() => setAsking(null)} />`}
    <${Failure} why=${failure} />
    ${made}
    <${Tokens} of=${who} revoke=${(id) => after(change("DELETE", `/v1/credentials/${id}`))} /></li>`;
}

function Tokens({ of: who, revoke }) {
  const at = useClock(10000);
  if (!who.credentials.length) return null;
  return html`<${Table} name="Tokens: ${who.name}" columns=${["Token", "Good for", "Used last, ago", "Revoke"]}>
    ${who.credentials.map((one) => html`<tr key=${one.credential_id}>
      <th scope="row"><code>${one.credential_id}</code>${one.proof === "invitation" && ` invitation`}</th>
      ${cell("Good for", one.expired ? "expired" : ago(at, one.expires_ms))}
      ${cell("Used last, ago", one.used_ms ? ago(one.used_ms, at) : "–")}
      <td><button type="button" aria-label="Revoke: ${one.credential_id}" onClick=${() => revoke(one.credential_id)}>Revoke</button></td></tr>`)}<//>`;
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
  const choice = (value, title) => html`<label><input type="radio" name="kind" checked=${kind === value} onChange=${() => setKind(value)} /> ${title}</label>`;
  return html`<h2>Let somebody in</h2><form class="panel steps" onSubmit=${letIn}>
      <fieldset><legend>Who</legend>${choice("person", "A person, who logs in with stratoswarm")}${choice("robot", "A program or a screen, which gets a token")}</fieldset>
      <label>Name <input name="name" required maxlength="63" autocomplete="off" autocapitalize="none" spellcheck="false" /></label>
      <${Role} value=${role} set=${setRole} /><${Enters} value=${exec} set=${setExec} />
      <button class="primary">${kind === "robot" ? "Make a token" : "Invite"}</button></form>
    <${Failure} why=${failure} />
    ${made}`;
}
