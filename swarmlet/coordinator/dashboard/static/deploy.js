// The form that deploys a file: the editor on one side, and the check or the steps of the deployment on the other.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { Empty, Failure, Moment, useMay } from "./parts.js";
import { check, deploy, fileOf, translate } from "./deploying.js";
import { Downloads } from "./downloads.js";
import { Editor } from "./editor.js";
import { FleetDeployed } from "./fleet_rollout.js";
import { Icon } from "./icon.js";
import { Plan, Warnings } from "./plan.js";
import { Preparing, Rollout } from "./rollout.js";

const LARGEST = 1000000;
// The pause in typing after which a file is checked for errors.
const TYPING_MS = 800;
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
const EMPTY = { text: "", variables: "", project: "" };
const NO_CHOICES = { privileged: false, useShared: false, noCopy: undefined };
const STALE = "The saved file has changed since you began editing, for example by a new domain. Deploying your text undoes that change. To keep it, choose Discard changes and edit again.";
// Unsaved edits by the workload that they are for. They may have passwords, so the browser never stores them.
const drafts = new Map();

/** Returns the errors of a file while it is being edited. */
function useFaults(file, isEdited) {
  const [seen, setSeen] = useState({});
  useEffect(() => {
    if (!isEdited || !file.text.trim()) return undefined;
    // The errors of a docker run command have the lines of the Compose file that Check makes of it.
    const id = setTimeout(() => translate(file).then(({ faults, compose }) => setSeen({ file, faults: compose ? [] : faults }), () => {}), TYPING_MS);
    return () => clearTimeout(id);
  }, [file, isEdited]);
  return seen.file === file ? seen.faults : undefined;
}

/** With `query.edit` it begins with the file of that workload; `app` is its app, on the app's own page. */
export function Deploy({ query: { edit: id = "" }, app }) {
  const mayKeep = useMay()("operator", true);
  const key = app?.key || id;
  const [file, setFile] = useState(drafts.get(key) || (id ? null : EMPTY));
  const [seen, setSeen] = useState({});
  const selectLine = useRef(null);
  const turn = useRef(0); // an answer about an earlier text is dropped
  const edit = (changes) => {
    const edited = { ...file, ...NO_CHOICES, ...changes };
    turn.current++;
    drafts.set(key, edited);
    setFile(edited);
    setSeen({});
    return edited;
  };
  const work = async (busy, act) => {
    const mine = ++turn.current;
    const show = (what) => mine === turn.current && setSeen(what);
    show(busy);
    try { show(await act(show, () => mine === turn.current)); } catch (failure) { show({ failure }); }
  };
  const checkIt = (given, prune = false) => work({ busy: "Checking ..." }, async (_, isCurrent) => {
    const checked = await check(given, prune);
    const named = checked.request?.app;
    if (app && !app.single && named && named !== app.name) {
      return { failure: { what: `This file is for the app ${named}, not for ${app.name}`, next: `Change its name to ${app.name}, or paste it under Apps > Deploy an app` } };
    }
    if (checked.compose && isCurrent()) setFile(drafts.set(key, { ...given, text: checked.compose }).get(key));
    const saved = id ? await fileOf(id, app).catch(() => null) : null;
    const isStale = saved?.text && saved.text !== given.base && saved.text !== given.text;
    return { checked: isStale ? { ...checked, warnings: [STALE, ...checked.warnings] } : checked };
  });
  const deployIt = (checked) => {
    const name = checked.plan.app || checked.plan.items[0]?.name || "";
    work({ preparing: { name, text: "Preparing ..." } }, async (show) => {
      const done = await deploy(checked, (text, arriving) => show({ preparing: { name, text, arriving } }), mayKeep);
      drafts.delete(key);
      setFile((deployed) => ({ ...deployed, base: deployed.text, canary: "" }));
      return { done: { ...done, name } };
    });
  };
  const load = () => work({ busy: "Loading ..." }, async () => {
    const saved = await fileOf(id, app);
    drafts.delete(key);
    setFile({ ...saved, base: saved.text });
    return saved.read_only || !saved.text ? {} : { checked: await check(saved, false) };
  });
  useEffect(() => { if (!file) load(); }, []);
  const typed = useFaults(file || EMPTY, drafts.has(key));
  if (!file) return seen.failure ? html`<${Failure} why=${seen.failure} />` : html`<p class="loading" role="status">Loading ...</p>`;
  const read = (files) => [...files].forEach(async (one) => {
    if (one.size > LARGEST) return setSeen({ failure: { what: `${one.name} is larger than 1 MB` } });
    const text = await one.text();
    return edit({ ...drafts.get(key), ...NO_CHOICES, [/\.env$/.test(one.name) ? "variables" : "text"]: text });
  });
  const drop = (event) => { if (event.dataTransfer.files.length) { event.preventDefault(); if (!isLocked) read(event.dataTransfer.files); } };
  const isLocked = Boolean(seen.preparing || file.read_only);
  const field = (name) => ({
    name, value: file[name], readOnly: isLocked, spellcheck: false, autocapitalize: "none", autocomplete: "off",
    onInput: (event) => edit({ [name]: event.target.value }),
  });
  const label = id ? "File" : "A Compose file, docker run command, Kubernetes manifests or deploy file";
  return html`<div class="columns">
    <form class="file" onSubmit=${(event) => { event.preventDefault(); checkIt(file); }}
      onDragOver=${(event) => event.dataTransfer.types.includes("Files") && event.preventDefault()} onDrop=${drop}>
      <div class="heading"><h2>${id ? "File" : "Paste or drop a file"}</h2>
        <span class="quiet">${id ? !seen.done && html`<${Origin} of=${file} isEdited=${drafts.has(key)} />` : "Compose, docker run or Kubernetes"}</span></div>
      <${Editor} label=${label} text=${file.text} faults=${seen.checked?.faults || typed} isReadOnly=${isLocked} control=${selectLine}
        onChange=${(text) => edit({ text })} />
      ${!file.read_only && html`<details open=${Boolean(!id && file.variables) || undefined}><summary>Variables</summary>
          <label>Variables in .env format <textarea ...${field("variables")} rows="4" placeholder="NAME=VALUE" /></label></details>
        <div class="fields">${!id && html`<label>App name <input ...${field("project")} placeholder="if the file has none" /></label>`}
          <button class=${seen.checked?.plan || seen.done ? "" : "primary"} disabled=${!file.text.trim() || isLocked}>Check</button>
          ${id && drafts.has(key) && html`<button type="button" onClick=${() => { setFile(null); load(); }}>Discard changes</button>`}
          <span class="quiet hint">To leave the editor, press Esc and then Tab.</span></div>`}</form>
    <div class="results">
      ${file.read_only && html`<h2>This file cannot be edited here</h2><p class="panel">${file.read_only}</p>`}
      ${file.note && !seen.done && html`<p class="panel">${file.note}</p>`}
      ${Object.keys(seen).length === 0 && !file.read_only && html`<${Idle} isEmpty=${!file.text && !app} begin=${(text) => edit({ text })} />`}
      <div aria-live="polite">${seen.busy && html`<p class="quiet">${seen.busy}</p>`}<${Failure} why=${seen.failure} />
        ${seen.checked && html`<${Checked} of=${seen.checked} file=${file} selectLine=${selectLine} deploy=${deployIt}
          choose=${(choice, prunes) => checkIt(edit({ ...file, ...choice }), prunes)} prune=${(isOn) => checkIt(file, isOn)} />`}</div>
      ${seen.preparing && html`<${Preparing} ...${seen.preparing} />`}
      ${seen.done && html`<${Deployed} of=${seen.done} hasLink=${!app} />`}
    </div></div>`;
}

function Origin({ of: file, isEdited }) {
  if (isEdited) return "Edited, not deployed yet";
  if (!file.text) return "";
  return file.kept_by ? html`Saved by ${file.kept_by} <${Moment} ms=${file.kept_ms} />` : "Generated from the workload's settings";
}

function Idle({ isEmpty, begin }) {
  if (!isEmpty) return html`<h2>Check</h2><${Empty} icon="circle-check" title="Check the file before you deploy it">
    Check shows what would change, and which ports, domains and folders the app would get. Nothing runs until you deploy.<//>`;
  return html`<h2>Or start from a template</h2><ul class="cards first-steps">${TEMPLATES.map(([title, about, text]) => html`<li>
    <button type="button" class="card" onClick=${() => begin(text)}><strong>${title}</strong><span class="quiet">${about}</span></button></li>`)}</ul>`;
}

function Checked({ of: checked, file, selectLine, choose, prune, deploy: deployIt }) {
  const [isEdited, setEdited] = useState(false);
  const isAdmin = useMay()("admin", true);
  const asksForHost = checked.needs_privileges || checked.failure?.code === "SWL-553" || file.privileged;
  const { plan } = checked;
  const fleet = checked.request?.fleet;
  // Without a plan the refusal may be about devices that no longer match.
  const mayPrune = checked.request && (checked.request.prune || checked.failure?.next?.includes("--prune") || plan?.items.some(({ change }) => change === "gone"));
  return html`<${Failure} why=${checked.failure} />
    ${checked.faults.length > 0 && html`<h2>Errors to fix</h2><ul class="rows">${checked.faults.map((one) => html`<li>
      <button type="button" onClick=${() => selectLine.current(one.line)}>Line ${one.line}</button>${" "}
      ${one.path && html`<code>${one.path}</code> `}${one.text}</li>`)}</ul>`}
    ${asksForHost && (isAdmin ? html`<p><label><input type="checkbox" checked=${Boolean(file.privileged)}
      onChange=${(event) => { choose({ privileged: event.target.checked }); }} />
      Grant the privileges that this app requests. They are equivalent to root on its node.</label></p>`
    : html`<p>This app requests privileges on its node, which only an administrator can grant.</p>`)}
    ${checked.shared_later?.length > 0 && html`<${SharedLater} paths=${checked.shared_later} given=${file} choose=${choose} />`}
    ${plan && html`<${Plan} of=${plan} where=${fleet?.where} />`}
    ${plan && fleet && html`<${Downloads} of=${checked} />`}
    <${Warnings} list=${[...checked.warnings, ...(plan?.warnings || [])]} />
    ${fleet && html`<${TestDevices} given=${file.canary} choose=${(canary) => choose({ canary }, checked.request.prune)} setEdited=${setEdited} />`}
    ${(plan || mayPrune) && html`<div class="tools">
      ${plan && html`<button class="primary" disabled=${isEdited} onClick=${() => deployIt(checked)}><${Icon} name="rocket" />${file.canary && fleet ? "Deploy to test devices" : "Deploy"}</button>`}
      ${mayPrune && html`<label><input type="checkbox" checked=${checked.request.prune} onChange=${(event) => prune(event.target.checked)} />${" "}
        Stop services that are not in the file${fleet && ", and stop the app on devices that no longer match"}</label>`}</div>`}`;
}

/** The conditions for the devices that get a deployment first. A change of them needs another check. */
function TestDevices({ given = "", choose, setEdited }) {
  const [text, setText] = useState(given);
  const edit = ({ target: { value } }) => { setText(value); setEdited(value.trim() !== given); };
  return html`<form class="fields test-devices" onSubmit=${(event) => { event.preventDefault(); choose(text.trim()); }}>
    <label class="grows">Deploy to test devices first (optional) <input value=${text} placeholder="ring==test" spellcheck=${false} autocapitalize="none" onInput=${edit} /></label>
    ${text.trim() !== given && html`<button class="primary">Check again</button>`}</form>`;
}

function Deployed({ of: { app, name, items, warnings, devices }, hasLink }) {
  if (devices !== undefined) return html`<${FleetDeployed} name=${app} /><${Warnings} list=${warnings} />`;
  const changes = items.filter(({ change }) => !["remove", "gone"].includes(change));
  const key = app && !app.includes(",") ? app : changes[0]?.workload_id;
  return html`<${Rollout} name=${name} changes=${changes}>
      ${hasLink && key && html`<a class="button" href="#/${key === app ? "apps" : "workloads"}/${encodeURIComponent(key)}">Go to ${name}</a>`}<//>
    <${Warnings} list=${warnings} />`;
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
