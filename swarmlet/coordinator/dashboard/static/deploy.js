// Deploys a pasted Compose file, deploy file, manifest or `docker run`: checks it, shows what would change, and follows the replicas.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { ask, askLines, Refusal, useTopic } from "./wire.js";
import { cell, Failure, Table, useAnswer, useMay } from "./parts.js";
import { unpacked } from "./credentials.js";
import { Problems } from "./problems.js";
import { App } from "./work.js";

const EXAMPLE = "services:\n  web:\n    image: nginx:1.27\n    ports: [\"8081:80\"]\n\nor\n\ndocker run -p 8081:80 nginx:1.27";
const LARGEST = 1000000;
const COPY_MS = 500;
const TEMPLATES = [
  ["A web server", "nginx on a published port", `name: site
services:
  web:
    image: nginx:1.27
    ports: ["8081:80"]
    restart: unless-stopped
`],
  ["A database with a web UI", "PostgreSQL with a volume, and Adminer", `name: data
services:
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: \${PASSWORD:?write PASSWORD=... below Variables}
    volumes: ["data:/var/lib/postgresql/data"]
    restart: unless-stopped
  adminer:
    image: adminer:5
    ports: ["8082:8080"]
    restart: unless-stopped
volumes:
  data:
`],
  ["A nightly job", "A command on a schedule", `workloads:
  nightly:
    command: [sh, -c, "date; df -h"]
    schedule: "0 3 * * *"
    timezone: ${Intl.DateTimeFormat().resolvedOptions().timeZone}
`],
  ["A service on every node", "A command that each node keeps running", `workloads:
  uptime:
    command: [sh, -c, "while :; do cat /proc/loadavg; sleep 60; done"]
    mode: daemon
`],
];
const CHANGES = {
  create: "new", update: "changed", scale: "scaled", adjust: "changed, without a restart", replace: "recreated", unchanged: "unchanged",
  gone: "not in the file; keeps running", remove: "not in the file; will be stopped",
};
// Kept while one looks at other pages, and never stored in the browser: it may have passwords.
let draft = { text: "", variables: "", project: "" };

const setSecret = (name, value, more) => ask("PUT", `/v1/secrets/${encodeURIComponent(name)}`, { value, update: false, ...more });

/** Returns what a translation asks for: one application, or the namespaces of manifests with their objects. */
const partsOf = ({ request, namespaces }) => (request ? [{ deployment: request }] : namespaces);

/** Returns a request with the secrets that would change, for a dry run or a fetch of images. */
async function asTrial(request, secrets) {
  const changed = [];
  for (const [name, value] of Object.entries(secrets)) if (!(await setSecret(name, value, { dry_run: true })).is_same) changed.push(name);
  return changed.length ? { ...request, new_secrets: changed } : request;
}

/** Returns the changes of all parts as one answer. Of a namespace it has only what the manifests name, or end. */
async function eachPart(checked, act) {
  const all = { items: [], warnings: [] };
  for (const part of partsOf(checked)) {
    const { app, items, warnings } = await act(part);
    const ended = items.map((one) => (one.change === "gone" && part.stop?.includes(one.workload_id) ? { ...one, change: "remove" } : one));
    all.items.push(...ended.filter((one) => !part.objects || one.change !== "gone"));
    all.warnings.push(...warnings);
    all.app = [all.app, app].filter(Boolean).join(", ");
  }
  return all;
}

/** Returns the translation of a file, with its changes or the cluster's refusal if it has no fault. */
async function check({ text, variables, project, privileged, useShared, noCopy }, prune) {
  const given = { text, variables, project: project.trim() || undefined, privileged: privileged || undefined };
  const found = { ...await ask("POST", "/v1/deployments/translation", { ...given, use_shared: useShared || undefined, no_copy: noCopy }), given };
  if (found.faults.length) return found;
  if (found.request) found.request.prune = prune;
  const tryOut = async ({ deployment }) => ask("POST", "/v1/deployments", { ...await asTrial(deployment, found.secrets), dry_run: true });
  try { return { ...found, plan: await eachPart(found, tryOut) }; } catch (failure) { return { ...found, failure }; }
}

/** Lets the devices fetch the images of a request; returns what the registries said. */
async function fetchImages(request, secrets, warnings, tell) {
  if (!request.workloads.some((one) => one.together || (one.pull && one.pull !== "never"))) return undefined;
  let found;
  for await (const line of askLines("/v1/deployments/images", await asTrial(request, secrets))) {
    line.arriving?.forEach(({ node, image }) => tell(`${node} is pulling ${image} ...`));
    warnings.push(...(line.warnings || []));
    found ||= line.found;
  }
  if (!found) throw new Refusal({ what: "The images could not be pulled", unchanged: "Nothing was deployed" });
  return found;
}

/** Deploys a request that copies volumes into shared folders first; returns what a plain deployment answers. */
async function withCopies(request, tell) {
  let [job] = (await ask("POST", "/v1/deployments/copies", request)).items;
  while (job && !job.ended) {
    tell(`${job.stage} ...`);
    await new Promise((resolve) => { setTimeout(resolve, COPY_MS); });
    const { id } = job;
    job = (await ask("GET", "/v1/transfers")).items.find((one) => one.id === id);
  }
  if (!job) throw new Refusal({ what: "The coordinator restarted during the copy", next: "Check the file again" });
  if (job.code) throw new Refusal({ code: job.code, what: job.stage, unchanged: "The app keeps using its volumes", next: job.fields.hint });
  return { app: request.app, items: job.changes, warnings: [...job.notes, ...job.warnings] };
}

/** Deploys in the order of `stratoswarm deploy`: nothing changes before the devices have the images. */
async function deploy(checked, tell, mayKeep) {
  const { secrets, contents } = checked;
  for (const [digest, data] of Object.entries(contents)) {
    const bytes = unpacked(data);
    await ask("PUT", `/v1/content/${digest}?offset=0&size=${bytes.length}`, bytes);
  }
  const warnings = [];
  const images = new Map();
  for (const { deployment } of partsOf(checked)) images.set(deployment, await fetchImages(deployment, secrets, warnings, tell));
  for (const [name, value] of Object.entries(secrets)) await setSecret(name, value);
  const done = await eachPart(checked, async (part) => {
    const deployment = { ...part.deployment, found: images.get(part.deployment) };
    const answer = await (part.objects ? ask("POST", `/v1/namespaces/${deployment.app}/objects`, { ...part, deployment })
      : deployment.copies ? withCopies(deployment, tell) : ask("POST", "/v1/deployments", deployment));
    if (deployment.copies) warnings.push(...answer.warnings);
    const own = answer.items.filter(({ change }) => !["gone", "remove"].includes(change)).slice(0, deployment.app ? 1 : undefined);
    for (const { workload_id: id } of mayKeep ? own : []) {
      await ask("PUT", `/v1/workloads/${id}/file`, { ...checked.given, text: checked.compose || checked.given.text })
        .catch((why) => warnings.push(`The file could not be saved for later editing: ${why.what}`));
    }
    return answer;
  });
  draft = { ...draft, of: null, privileged: false, useShared: false, noCopy: undefined }; // the next Edit asks for the text again
  return { ...done, warnings };
}

export function Deploy({ query }) {
  const mayKeep = useMay()("operator", true);
  const isAdmin = useMay()("admin", true);
  const [given, setGiven] = useState(draft);
  const [seen, setSeen] = useState({});
  const form = useRef(null);
  const turn = useRef(0); // an answer about an earlier text is dropped
  const edit = (changes) => { turn.current++; setGiven(draft = { ...draft, privileged: false, useShared: false, noCopy: undefined, ...changes }); setSeen({}); };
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
  useEffect(() => {
    if (!query.edit || query.edit === draft.of) return;
    work("Loading ...", async () => {
      const { text, variables, project, kept_by: by } = await ask("GET", `/v1/workloads/${encodeURIComponent(query.edit)}/file`);
      setGiven(draft = { text, variables, project, of: query.edit });
      return { checked: await check(draft, false), note: by && `This is the file that ${by} last deployed.` };
    });
  }, [query.edit]);
  const read = (files) => [...files].forEach(async (file) => {
    if (file.size > LARGEST) setSeen({ failure: { what: `${file.name} is larger than 1 MB` } });
    else edit({ [/\.env$/.test(file.name) ? "variables" : "text"]: await file.text() });
  });
  const drop = (event) => { if (event.dataTransfer.files.length) { event.preventDefault(); read(event.dataTransfer.files); } };
  const field = (name) => ({
    name, value: given[name], readOnly: seen.busy?.startsWith("Check") === false, spellcheck: false, autocapitalize: "none",
    autocomplete: "off", onInput: (event) => edit({ [name]: event.target.value }),
  });
  const choose = (choice) => { edit({ ...given, ...choice }); checkIt(false); };
  const { checked, done } = seen;
  const asksForHost = checked?.needs_privileges || checked?.failure?.code === "SWL-553" || (checked && given.privileged);
  return html`<div class="columns">
    <form class="panel steps whole-width" ref=${form} onSubmit=${(event) => { event.preventDefault(); checkIt(false); }}
      onDragOver=${(event) => event.dataTransfer.types.includes("Files") && event.preventDefault()} onDrop=${drop}>
      <label>A Compose file, manifests, a deploy file or docker run <textarea ...${field("text")} required rows="20" wrap="off" placeholder=${EXAMPLE} /></label>
      <label>App name <input ...${field("project")} placeholder="optional if the file sets a name" /></label>
      <details open=${Boolean(given.variables) || undefined}><summary>Variables</summary><label>Variables in .env format <textarea ...${field("variables")} rows="4" placeholder="NAME=VALUE" /></label></details>
      <button class=${checked?.plan || done ? "" : "primary"}>Check</button></form>
    <div class="results" aria-live="polite">
      ${seen.busy && html`<p>${seen.busy}</p>`}
      ${seen.note && html`<p class="quiet">${seen.note}</p>`}
      ${Object.keys(seen).length === 0 && html`<p class="quiet">Check shows what would change, and where. Nothing runs before you deploy.</p>
        ${!given.text && html`<h2>Or start from a template</h2><ul class="cards first-steps">${TEMPLATES.map(([title, about, text]) => html`<li>
          <button type="button" class="card" onClick=${() => edit({ text })}><strong>${title}</strong><span class="quiet">${about}</span></button></li>`)}</ul>`}`}
      <${Failure} why=${seen.failure || checked?.failure} />
      ${checked?.faults.length > 0 && html`<${Faults} list=${checked.faults} form=${form} />`}
      ${asksForHost && (isAdmin ? html`<p><label><input type="checkbox" checked=${Boolean(given.privileged)}
        onChange=${(event) => { choose({ privileged: event.target.checked }); }} />
        Grant the privileges that this app requests. They are equivalent to root on its node.</label></p>`
    : html`<p>This app requests privileges on its node, which only an administrator can grant.</p>`)}
      ${checked?.shared_later?.length > 0 && html`<${SharedLater} paths=${checked.shared_later} given=${given} choose=${choose} />`}
      ${checked?.plan && html`<${Plan} of=${checked.plan} />`}
      ${checked && html`<${Warnings} list=${[...checked.warnings, ...(checked.plan?.warnings || [])]} />`}
      ${checked?.plan && html`<div class="tools">
        <button class="primary" onClick=${() => work("Deploying ...", async (tell) => ({ done: await deploy(checked, tell, mayKeep) }))}>Deploy</button>
        ${checked.request && checked.plan.items.some(({ change }) => ["gone", "remove"].includes(change)) && html`<label><input type="checkbox"
          checked=${checked.request.prune} onChange=${(event) => checkIt(event.target.checked)} /> Stop services that are not in the file</label>`}</div>`}
      ${done && html`<${Rollout} of=${done} /><${Warnings} list=${done.warnings} />`}
    </div></div>`;
}

/** The choices for shared folders that would take the place of volumes. */
function SharedLater({ paths, given: { useShared, noCopy = [] }, choose }) {
  const toggled = (path) => (noCopy.includes(path) ? noCopy.filter((one) => one !== path) : [...noCopy, path]);
  return html`<p><label><input type="checkbox" checked=${Boolean(useShared)}
      onChange=${(event) => choose({ useShared: event.target.checked, noCopy: undefined })} />
      Stop the app, copy its data into ${paths.join(", ")} and use the host folder from now on (--use-shared)</label></p>
    ${useShared && paths.map((path) => html`<p><label><input type="checkbox" checked=${noCopy.includes(path)}
      onChange=${() => choose({ noCopy: toggled(path) })} /> Use ${path} as it is, without the data of the volume (--no-copy)</label></p>`)}`;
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
  return html`<h2>Errors to fix</h2><ul class="rows">${list.map((one) => html`<li>
    <button type="button" onClick=${() => select(one)}>Line ${one.line}</button>${" "}
    ${one.path && html`<code>${one.path}</code> `}${one.text}</li>`)}</ul>`;
}

function remarks({ detail, reason, unserved, domains = {}, privileges = [] }) {
  return [
    detail, privileges.length > 0 && `host access: ${privileges.join(", ")}`, reason,
    ...Object.entries(unserved).map(([port, why]) => `port ${port} is ${why}`),
    ...Object.entries(domains).map(([url, why]) => (why ? `${url} would not be served: ${why}` : url)),
  ].filter(Boolean).join("; ");
}

const Plan = ({ of: { app, items } }) => html`<h2>What would change${app && ` in ${app}`}</h2>
  <${Table} name="Changes" columns=${["Name", "Change", "Where", "Details"]}>${items.map((one) => html`<tr key=${one.name}>
    <th scope="row">${one.name}</th>${cell("Change", CHANGES[one.change] || one.change)}
    ${cell("Where", Object.keys(one.nodes).slice(0, 5).join(", ") + (Object.keys(one.nodes).length > 5 ? " ..." : ""))}
    ${cell("Details", remarks(one), "text")}</tr>`)}<//>`;

const Warnings = ({ list }) => list.length > 0 && html`<h2>Warnings</h2><ul class="rows">${list.map((text) => html`<li>${text}</li>`)}</ul>`;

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
