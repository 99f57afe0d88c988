// Adds a device: asks what it is, shows the one line to paste there, and waits until it has joined.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { invites, useTopic } from "./wire.js";
import { Command, Copy, Failure, OnlyHere, State, useChange } from "./parts.js";

const LIVES = [["hour", 3600], ["day", 86400], ["week1", 604800]];
// Which form suits which device, as `stratoswarm cluster create-join-token --output` names them.
const FORMS = [["docker", "withDocker"], ["systemd", "withoutDocker"], ["cloud-init", "firstBoot"]];
// These need a coordinator that hands out agents.
const LINES = [["curl", "withCurl"], ["wget", "withWget"]];

export function Add() {
  const [chosen, setForm] = useState(null);
  const [life, setLife] = useState(3600);
  const [uses, setUses] = useState(1);
  const [containers, setContainers] = useState(true);
  const [made, setMade] = useState(null);
  const [change, failure] = useChange();
  const { endpoints = [], downloads } = [...(useTopic("cluster").rows?.values() || [])][0] || {};
  const forms = downloads?.length ? [...LINES, ...FORMS] : FORMS;
  const [form] = forms.find(([name]) => name === chosen) || forms[0];
  const waiting = [...(useTopic("pairings").rows?.values() || [])].filter((one) => one.state === "pending").length;
  const make = async (event) => {
    event.preventDefault();
    setMade(await change("POST", "/invitation", { expires_s: life, max_uses: uses, allow: containers ? ["docker"] : [] }));
  };
  const command = ["stratoswarm cluster create-join-token --output", form, "--expires", `${life / 3600}h`, "--uses", uses,
    containers ? "--allow docker" : ""].join(" ").trim();
  return html`<h1>${say("add")}</h1>
    ${waiting > 0 && html`<p class="panel"><a href="#/waiting">${waiting === 1 ? say("waitingOne") : say("waitingNow", { n: waiting })}</a></p>`}
    <form class="panel steps" onSubmit=${make}>
      <fieldset><legend>${say("whichDevice")}</legend>
        ${forms.map(([name, key]) => html`<label><input type="radio" name="form" checked=${form === name}
          onChange=${() => setForm(name)} /> ${say(key)}</label>`)}</fieldset>
      ${downloads?.length === 0 && html`<p class="quiet">${say("noAgents")}</p>`}
      <label>${say("howMany")} <input type="number" min="1" max="1000000" required value=${uses}
        onInput=${(event) => setUses(Number(event.target.value))} /></label>
      <label>${say("howLong")} <select value=${life} onChange=${(event) => setLife(Number(event.target.value))}>
        ${LIVES.map(([key, seconds]) => html`<option value=${seconds}>${say(key)}</option>`)}</select></label>
      <label><input type="checkbox" checked=${containers} onChange=${(event) => setContainers(event.target.checked)} />
        ${say("allowContainers")}</label>
      ${invites() ? html`<button class="primary">${say("makeLine")}</button>`
    : html`<p>${say("makeThere")}</p><${Command} text=${command} /><${OnlyHere} addresses=${endpoints} />`}
    </form>
    <${Failure} why=${failure} />
    ${made && html`<${Invitation} key=${made.jti} made=${made} form=${form} endpoints=${endpoints} />`}`;
}

function Invitation({ made, form, endpoints }) {
  const nodes = useTopic("nodes").rows;
  const before = useRef(null);
  useEffect(() => { if (nodes && !before.current) before.current = new Set(nodes.keys()); }, [nodes]);
  const came = before.current ? [...(nodes?.values() || [])].filter((one) => !before.current.has(one.node_uid)) : [];
  return html`<section><h2>${say("pasteThere")}</h2>
      <${OnlyHere} addresses=${endpoints} />
      <${Text} text=${made.forms[form] ?? made.forms.docker} />
      <p>${say("orInstalled")}</p><${Command} text="swarmlet join --token ${made.token}" />
      <details><summary>${say("asCode")}</summary><p class="quiet">${say("codeIsToken")}</p>
        <img class="code" src=${made.qr} alt=${say("asCode")} /></details>
      <p class="quiet">${say("revoke")} <${Command} text="stratoswarm cluster token revoke ${made.jti.slice(0, 12)}" /></p>
    </section>
    <section aria-live="polite"><h2>${came.length ? say("joined") : say("waits")}</h2>
      <ul class="plain">${came.map((one) => html`<li key=${one.node_uid}><${State} of=${one.state} />
        <a href="#/nodes/${one.node_uid}">${one.name}</a></li>`)}</ul></section>`;
}

const Text = ({ text }) => html`<div class="script"><${Copy} text=${text} of=${say("pasteThere")} /><pre tabindex="0">${text}</pre></div>`;
