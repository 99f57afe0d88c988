// Adds a node: asks what the device is, shows the one line to paste there, and waits until it has joined.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { ask, invites, useTopic } from "./wire.js";
import { Command, Copy, Failure, OnlyHere, State, useCluster } from "./parts.js";

const LIVES = [["1 hour", 3600], ["1 day", 86400], ["1 week", 604800]];
// Which form suits which device, as `stratoswarm cluster create-join-token --output` names them.
const FORMS = [
  ["docker", "Docker"], ["systemd", "Linux with systemd, no Docker"], ["cloud-init", "cloud-init, for a new Raspberry Pi OS or cloud image"],
];
// These need a coordinator that hands out agents.
const LINES = [["curl", "Linux with curl (installs the agent)"], ["wget", "Linux with wget, such as Alpine"]];

// The last token is shown again for so long, unless a device has joined: a visit need not make one more.
const FRESH_MS = 10 * 60 * 1000;
const TYPING_MS = 600;
let last = null;

export function Add() {
  const [chosen, setForm] = useState(null);
  const [life, setLife] = useState(3600);
  const [uses, setUses] = useState(1);
  const [containers, setContainers] = useState(true);
  const [shell, setShell] = useState(true);
  const [made, setMade] = useState(null);
  const [failure, setFailure] = useState(null);
  const { endpoints = [], downloads } = useCluster() || {};
  const forms = downloads?.length ? [...LINES, ...FORMS] : FORMS;
  const [form] = forms.find(([name]) => name === chosen) || forms[0];
  const waiting = [...(useTopic("pairings").rows?.values() || [])].filter((one) => one.state === "pending").length;
  const wish = { expires_s: life, max_uses: uses, allow: [containers && "docker", shell && "exec"].filter(Boolean) };
  const wished = JSON.stringify(wish);
  useEffect(() => {
    if (!invites() || !(uses >= 1)) return undefined;
    if (last?.wish === wished && Date.now() - last.at < FRESH_MS && !last.isUsed) { setMade(last); return undefined; }
    let isHere = true;
    const make = () => ask("POST", "/invitation", wish).then((answer) => {
      last = { ...answer, wish: wished, at: Date.now() };
      if (isHere) { setMade(last); setFailure(null); }
    }, (why) => isHere && setFailure(why));
    const id = setTimeout(make, made ? TYPING_MS : 0);
    return () => { isHere = false; clearTimeout(id); };
  }, [wished]);
  const command = ["stratoswarm cluster create-join-token --output", form, "--expires", `${life / 3600}h`, "--uses", uses,
    wish.allow.length ? `--allow ${wish.allow}` : ""].join(" ").trim();
  return html`<h1>Add a node</h1>
    ${waiting > 0 && html`<p class="panel"><a href="#/waiting">${waiting === 1 ? "1 device is waiting for approval" : `${waiting} devices are waiting for approval`}</a></p>`}
    <div class="columns"><div>
      ${!invites() ? html`<h2>Create a join command</h2><p>Join tokens are created on the command line, so that their keys stay private. Run this on the coordinator's machine:</p>
        <${Command} text=${command} /><${OnlyHere} addresses=${endpoints} />`
    : made?.wish === wished ? html`<${Invitation} key=${made.jti} made=${made} form=${form} endpoints=${endpoints} />`
    : html`<h2>Paste this on the device</h2>${failure ? html`<${Failure} why=${failure} />` : html`<p class="quiet">Loading ...</p>`}`}</div>
    <div><h2>Options</h2><form class="panel steps" onSubmit=${(event) => event.preventDefault()}>
      <fieldset><legend>Install method</legend>
        ${forms.map(([name, title]) => html`<label><input type="radio" name="form" checked=${form === name}
          onChange=${() => setForm(name)} /> ${title}</label>`)}</fieldset>
      ${downloads?.length === 0 && html`<p class="quiet">To get a command that also installs the agent, copy a release's agent programs into${" "}
        the coordinator's STRATOSWARM_AGENTS_DIR.</p>`}
      <label>Number of devices <input type="number" min="1" max="1000000" required value=${uses}
        onInput=${(event) => setUses(Number(event.target.value))} /></label>
      <label>Valid for <select value=${life} onChange=${(event) => setLife(Number(event.target.value))}>
        ${LIVES.map(([title, seconds]) => html`<option value=${seconds}>${title}</option>`)}</select></label>
      <label><input type="checkbox" checked=${containers} onChange=${(event) => setContainers(event.target.checked)} />
        Allow containers on these nodes</label>
      <label><input type="checkbox" checked=${shell} onChange=${(event) => setShell(event.target.checked)} />
        Allow shells in apps on these nodes</label>
    </form></div></div>
    <p class="quiet">Cannot paste a command on the device? <a href="#/waiting">Approve it with a pairing code</a> instead.</p>`;
}

function Invitation({ made, form, endpoints }) {
  const nodes = useTopic("node-states").rows;
  const before = useRef(null);
  useEffect(() => { if (nodes && !before.current) before.current = new Set(nodes.keys()); }, [nodes]);
  const came = before.current ? [...(nodes?.values() || [])].filter((one) => !before.current.has(one.node_uid)) : [];
  made.isUsed ||= came.length > 0;
  return html`<section><h2>Paste this on the device</h2>
      <${OnlyHere} addresses=${endpoints} />
      <${Text} text=${made.forms[form] ?? made.forms.docker} />
      <details><summary>If swarmlet is already installed</summary><${Command} text="swarmlet join --token ${made.token}" /></details>
      <details><summary>As a QR code</summary><p class="quiet">Anyone who sees this code can use it to join a device</p>
        <img class="code" src=${made.qr} alt="As a QR code" /></details>
      <p class="quiet">To revoke this token: <${Command} text="stratoswarm cluster token revoke ${made.jti.slice(0, 12)}" /></p>
    </section>
    <section aria-live="polite"><h2>${came.length ? "Joined" : "Waiting for the device ..."}</h2>
      <ul class="plain">${came.map((one) => html`<li key=${one.node_uid}><${State} of=${one.state} />
        <a href="#/nodes/${one.node_uid}">${one.name}</a></li>`)}</ul></section>`;
}

/** One line stands whole; a script of many is folded. */
function Text({ text }) {
  const lines = text.split("\n").length;
  const script = html`<pre tabindex="0" class=${lines > 1 ? "" : "one-line"}>${text}</pre>`;
  return html`<div class="script">${lines > 1 ? html`<details><summary>A script of ${lines} lines</summary>${script}</details>` : script}
    <${Copy} text=${text} of="Paste this on the device" kind="primary" /></div>`;
}
