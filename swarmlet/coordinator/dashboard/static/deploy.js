// Deploys a pasted Compose file, deploy file or `docker run`: checks it, shows what would change, and follows the replicas.
import { html, useRef, useState } from "./vendor/preact.js";
import { ask, askLines, Refusal, useTopic } from "./wire.js";
import { cell, Failure, Table, useAnswer } from "./parts.js";
import { unpacked } from "./credentials.js";
import { Problems } from "./problems.js";
import { App } from "./work.js";

const EXAMPLE = "services:\n  web:\n    image: nginx:1.27\n    ports: [\"8081:80\"]\n\nor\n\ndocker run -p 8081:80 nginx:1.27";
const CHANGES = {
  create: "new", update: "changed", scale: "scaled", adjust: "changed, without a restart", replace: "started anew", unchanged: "unchanged",
  gone: "not in the file; it goes on", remove: "not in the file; it ends",
};
// Kept while one looks at other pages, and never stored: it may have passwords.
let draft = { text: "", variables: "", project: "" };

const setSecret = (name, value, more) => ask("PUT", `/v1/secrets/${encodeURIComponent(name)}`, { value, update: false, ...more });

/** Returns a request with the secrets that would change, for a dry run or a fetch of images. */
async function asTrial({ request, secrets }) {
  const changed = [];
  for (const [name, value] of Object.entries(secrets)) if (!(await setSecret(name, value, { dry_run: true })).is_same) changed.push(name);
  return changed.length ? { ...request, new_secrets: changed } : request;
}

/** Returns the translation of a file, with its changes or the cluster's refusal if it has no fault. */
async function check(given, prune) {
  const found = await ask("POST", "/v1/deployments/translation", { ...given, project: given.project.trim() || undefined });
  if (!found.request) return found;
  found.request.prune = prune;
  try {
    return { ...found, plan: await ask("POST", "/v1/deployments", { ...await asTrial(found), dry_run: true }) };
  } catch (failure) { return { ...found, failure }; }
}

/** Deploys in the order of `stratoswarm deploy`: nothing changes before the devices have the images. */
async function deploy(checked, tell) {
  const { request, secrets, contents } = checked;
  for (const [digest, data] of Object.entries(contents)) {
    const bytes = unpacked(data);
    await ask("PUT", `/v1/content/${digest}?offset=0&size=${bytes.length}`, bytes);
  }
  const warnings = [];
  let found;
  if (request.workloads.some((one) => one.together || (one.pull && one.pull !== "never"))) {
    for await (const line of askLines("/v1/deployments/images", await asTrial(checked))) {
      line.arriving?.forEach(({ node, image }) => tell(`${node} fetches ${image} ...`));
      warnings.push(...(line.warnings || []));
      found ||= line.found;
    }
    if (!found) throw new Refusal({ what: "The images did not arrive", unchanged: "Nothing was deployed" });
  }
  for (const [name, value] of Object.entries(secrets)) await setSecret(name, value);
  return { ...await ask("POST", "/v1/deployments", { ...request, found }), warnings };
}

export function Deploy() {
  const [given, setGiven] = useState(draft);
  const [seen, setSeen] = useState({});
  const form = useRef(null);
  const turn = useRef(0); // an answer about an earlier text is dropped
  const edit = (changes) => { turn.current++; setGiven(draft = { ...draft, ...changes }); setSeen({}); };
  const work = async (busy, act) => {
    const mine = ++turn.current;
    const show = (what) => mine === turn.current && setSeen(what);
    show({ busy });
    try { show(await act((text) => show({ busy: text }))); } catch (failure) { show({ failure }); }
  };
  const checkIt = (prune) => work("Checking ...", async () => {
    const before = draft;
    const checked = await check(before, prune);
    if (checked.compose && draft === before) setGiven(draft = { ...draft, text: checked.compose });
    return { checked };
  });
  const field = (name) => ({
    name, value: given[name], readOnly: seen.busy?.startsWith("Check") === false, spellcheck: false, autocapitalize: "none",
    autocomplete: "off", onInput: (event) => edit({ [name]: event.target.value }),
  });
  const { checked, done } = seen;
  return html`<div class="columns">
    <form class="panel steps whole-width" ref=${form} onSubmit=${(event) => { event.preventDefault(); checkIt(false); }}>
      <label>A Compose file, a deploy file or docker run <textarea ...${field("text")} required rows="16" wrap="off" placeholder=${EXAMPLE} /></label>
      <label>Name of the app <input ...${field("project")} placeholder="unless the file has one" /></label>
      <details><summary>Variables</summary><label>As in .env <textarea ...${field("variables")} rows="4" placeholder="NAME=VALUE" /></label></details>
      <button class=${checked?.plan || done ? "" : "primary"}>Check</button></form>
    <div class="results" aria-live="polite">
      ${seen.busy && html`<p>${seen.busy}</p>`}
      ${Object.keys(seen).length === 0 && html`<p class="quiet">Check shows what would change, and where. Nothing runs before you deploy.</p>`}
      <${Failure} why=${seen.failure || checked?.failure} />
      ${checked?.faults.length > 0 && html`<${Faults} list=${checked.faults} form=${form} />`}
      ${checked?.plan && html`<${Plan} of=${checked.plan} />`}
      ${checked && html`<${Warnings} list=${[...checked.warnings, ...(checked.plan?.warnings || [])]} />`}
      ${checked?.plan && html`<div class="tools">
        <button class="primary" onClick=${() => work("Deploying ...", async (tell) => ({ done: await deploy(checked, tell) }))}>Deploy</button>
        ${checked.plan.items.some(({ change }) => ["gone", "remove"].includes(change)) && html`<label><input type="checkbox"
          checked=${checked.request.prune} onChange=${(event) => checkIt(event.target.checked)} /> End what is not in the file</label>`}</div>`}
      ${done && html`<${Rollout} of=${done} /><${Warnings} list=${done.warnings} />`}
    </div></div>`;
}

/** Each fault has a button that selects its line. */
function Faults({ list, form }) {
  const select = ({ line }) => {
    const box = form.current.elements.text;
    const lines = box.value.split("\n");
    const start = lines.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
    box.focus();
    box.setSelectionRange(start, start + (lines[line - 1] || "").length);
    box.scrollTop = (line - 3) * box.scrollHeight / Math.max(lines.length, box.rows);
  };
  return html`<h2>To correct</h2><ul class="rows">${list.map((one) => html`<li>
    <button type="button" onClick=${() => select(one)}>Line ${one.line}</button>${" "}
    ${one.path && html`<code>${one.path}</code> `}${one.text}</li>`)}</ul>`;
}

function remarks({ detail, reason, unserved, domains = {} }) {
  return [
    detail, reason, ...Object.entries(unserved).map(([port, why]) => `port ${port} is ${why}`),
    ...Object.entries(domains).map(([url, why]) => (why ? `${url} would not be served: ${why}` : url)),
  ].filter(Boolean).join("; ");
}

const Plan = ({ of: { app, items } }) => html`<h2>What would change${app && ` in ${app}`}</h2>
  <${Table} name="Changes" columns=${["Name", "Change", "Where", "Details"]}>${items.map((one) => html`<tr key=${one.name}>
    <th scope="row">${one.name}</th>${cell("Change", CHANGES[one.change] || one.change)}
    ${cell("Where", Object.keys(one.nodes).slice(0, 5).join(", ") + (Object.keys(one.nodes).length > 5 ? " ..." : ""))}
    ${cell("Details", remarks(one), "text")}</tr>`)}<//>`;

const Warnings = ({ list }) => list.length > 0 && html`<h2>Worth knowing</h2><ul class="rows">${list.map((text) => html`<li>${text}</li>`)}</ul>`;

function Rollout({ of: { app, items } }) {
  const rows = useTopic("workloads").rows;
  const ids = items.filter(({ change }) => change !== "remove").map((one) => one.workload_id);
  const known = [...(useTopic("problems").rows?.values() || [])];
  const problems = known.filter(({ workloads }) => workloads.some((one) => ids.includes(one.workload_id)));
  return html`<h2>Deployed${app && ` ${app}`}</h2><${Problems} list=${problems} />
    <ul class="rows">${items.filter((one) => ids.includes(one.workload_id)).map(({ workload_id: id, name }) => html`<li key=${id}>
      ${rows?.has(id) ? html`<${App} of=${rows.get(id)} />` : html`<${Ended} id=${id} name=${name} />`}</li>`)}</ul>`;
}

/** A workload that has ended is not in the topic. */
function Ended({ id, name }) {
  const [one] = useAnswer(`/v1/workloads/${id}`);
  return one ? html`<${App} of=${one} /><p class="quiet">${one.reason}</p>` : html`<a href="#/workloads/${id}">${name}</a>`;
}
