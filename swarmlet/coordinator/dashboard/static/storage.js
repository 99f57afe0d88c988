// What the cluster keeps for its apps: volumes with their moves and backups, pushed images, and secrets.
import { html, useState } from "./vendor/preact.js";
import { ago, cell, Command, counted, Empty, Failure, few, inOrder, Loading, size, Table, Tabs, useAnswer, useChange, useClock, useMay, useRemoval, userOf, useSome } from "./parts.js";
import { LastBackup } from "./app_overview.js";
import { Backups } from "./backups.js";
import { FleetData, useFleetData } from "./fleet_data.js";
import { pageOfDevice } from "./fleets.js";
import { NoFolder, placesOf, useTakers, useTransfers } from "./transfers.js";
import { packed } from "./credentials.js";

const SHOWN = 100;
const SHOWN_DEVICES = 10;
const part = encodeURIComponent;

export function Storage({ path: [which = ""], query }) {
  const isAdmin = useMay()("admin");
  const Page = new Map([["backups", Backups], ["images", Images], ["secrets", Secrets]]).get(which) || Volumes;
  const forAdmin = (tab) => (isAdmin ? [tab] : []);
  return html`<h1>Storage</h1>
    <${Tabs} page="storage" name="Storage" current=${which} of=${[["", "Volumes"], ...forAdmin(["backups", "Backups"]), ["images", "Images"], ...forAdmin(["secrets", "Secrets"])]} />
    <${Page} key=${query.node} node=${query.node} />`;
}

const usersOf = (one) => few(one.used_by, 3) || "nothing";

// ---- volumes

/** A fleet has one row for each device; with a `node` the page has the volumes on that one. */
function Volumes({ node }) {
  const [found, failure, again] = useAnswer(`/v1/volumes?${node ? `node=${part(node)}` : "fleets=false"}`);
  const devices = useFleetData("");
  const isAdmin = useMay()("admin");
  const fleets = [...new Set((devices || []).map((one) => one.app))].sort(inOrder);
  const [transfers, askTransfers] = useTransfers(again);
  const owners = new Map();
  for (const one of found?.items || []) owners.set(one.app || one.workload, [...(owners.get(one.app || one.workload) || []), one]);
  const [shown, more] = useSome([...owners].sort(([a], [b]) => inOrder(a, b)), SHOWN / 5);
  if (!found || !devices) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />
    ${transfers}
    ${node && html`<p class="tools">${owners.size ? "The volumes" : "There are no volumes"} on ${node}<a class="button" href="#/storage">Show all</a></p>`}
    ${!node && owners.size + fleets.length === 0 && html`<${Empty} icon="hard-drive" title="No app has a volume yet">Volumes keep an app's data across updates and restarts.<//>`}
    ${shown.map(([name, list]) => html`<${Owner} key=${name} name=${name} list=${list} silent=${found.silent} isFleet=${fleets.includes(name)}
      again=${() => { again(); askTransfers(); }} />`)}${more}
    ${!node && fleets.map((app) => html`<div key=${app}><div class="heading"><h2>${app} <span class="quiet">on ${counted(devices.filter((one) => one.app === app).length, "device")}</span></h2>
        ${isAdmin && html`<a class="button" href="#/apps/${part(app)}/backups" aria-label="Back up ${app} ...">Back up ...</a>`}</div>
      <${FleetData} app=${app} list=${devices.filter((one) => one.app === app)} most=${SHOWN_DEVICES} hasBackups=${isAdmin} /></div>`)}`;
}

/** The volumes of one application, or of a workload that has none. */
function Owner({ name, list, silent, isFleet, again }) {
  const [open, setOpen] = useState("");
  const [remove, question] = useRemoval(again);
  const [shown, more] = useSome(list, SHOWN);
  const at = useClock(30000);
  const may = useMay();
  const toggle = (title) => html`<button type="button" aria-label="${title} ${name} ..." aria-expanded=${open === title}
    onClick=${() => setOpen(open === title ? "" : title)}>${title} ...</button>`;
  const Form = open === "Move" ? Move : Backup;
  const removal = (one) => remove(`${one.name} of ${one.service || one.workload} on ${one.node}`,
    one.lost ? "This gives up on the lost data. The app will start with an empty volume."
      : one.folder ? `The app is then no longer tied to this node. The files in ${one.folder} are kept.` : `This permanently deletes ${size(one.size)} of data.`,
    `/v1/nodes/${one.node_uid}/volumes/${part(one.workload)}/${one.replica}/${part(one.name)}`);
  return html`<div class="heading"><h2>${name} <span class="quiet">${size(list.reduce((sum, one) => sum + one.size, 0))}</span></h2>
      <div class="tools">${may("admin") && (isFleet ? html`<a class="button" href=${pageOfDevice(name, list[0].node, "backups")}>Backups</a>` : toggle("Back up"))}
        ${may("operator") && !isFleet && toggle("Move")}</div></div>
    ${open && html`<${Form} name=${name} list=${list} begun=${() => { setOpen(""); again(); }} />`}${question}
    <${Table} isFixed name="Volumes of ${name}" columns=${["Volume", "Service", "Node", "Size", "Last used", "Last backup", "Action"]}>
      ${shown.map((one) => html`<tr key="${one.node_uid}/${one.workload}/${one.replica}/${one.name}"><th scope="row">${one.folder || one.name}</th>
        ${cell("Service", `${one.service || one.workload}${one.replica ? `, replica ${one.replica}` : ""}`)}
        ${cell("Node", one.lost ? html`<span class="bad">lost from ${one.node}</span>` : html`<a href="#/nodes/${one.node_uid}">${one.node}</a>`)}
        ${cell("Size", one.folder ? "host folder" : `${!one.size && (one.lost || Object.hasOwn(silent, one.node)) ? "?" : size(one.size)}${one.limit ? ` of ${size(one.limit)}` : ""}`)}
        ${cell("Last used", one.used_by ? "now" : `${ago(one.used_ms, at)} ago`)}
        ${cell("Last backup", html`<${LastBackup} of=${one} />`)}
        <td class="actions">${!one.used_by && may("operator") && removal(one)}</td></tr>`)}<//>${more}`;
}

/** Begins a transfer with one of some choices, each a title and a request. */
function Transfer({ label, choices, path, verb, begun, children }) {
  const [change, failure] = useChange();
  const submit = async (event) => {
    event.preventDefault();
    if (await change("POST", path, new Map(choices).get(event.target.elements.choice.value))) begun();
  };
  return html`<form class="panel steps" onSubmit=${submit}>${children}
    ${choices.length > 0 && html`<label>${label} <select name="choice">${choices.map(([title]) => html`<option key=${title} value=${title}>${title}</option>`)}</select></label>
      <button class="primary">${verb}</button>`}<${Failure} why=${failure} /></form>`;
}

function Backup({ name, begun }) {
  const [found, failure] = useAnswer("/v1/folders");
  if (!found) return html`<${Failure} why=${failure} />`;
  const choices = placesOf(found.items.filter((one) => !one.read_only));
  return html`<${Transfer} label="Folder" choices=${choices} path="/v1/backups/${part(name)}" verb="Back up" begun=${begun}>
    ${choices.length === 0 && html`<${NoFolder} />`}
    <p>To back up to a file on your machine: <${Command} text="stratoswarm volume backup ${name}" /></p><//>`;
}

function Move({ name, list, begun }) {
  const names = useTakers((node) => !list.every((one) => one.node_uid === node.node_uid));
  return html`<${Transfer} label="Move to node" choices=${(names || []).map((node) => [node, { node, workload: name }])} path="/v1/moves" verb="Move" begun=${begun}>
    <p>${names?.length === 0 ? "No other node accepts workloads." : `${name} will move with its data. It is stopped briefly at the end of the copy.`}</p><//>`;
}

// ---- images

function Images() {
  const [found, failure, again] = useAnswer("/v1/images");
  const [remove, question] = useRemoval(again);
  const [shown, more] = useSome(found?.items || [], SHOWN);
  const at = useClock(30000);
  const isOperator = useMay()("operator");
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />${question}
    ${shown.length > 0 && html`<${Table} name="Images" columns=${["Image", "Size", "Platforms", "Pushed", "Used by", "Action"]}>
      ${shown.map((one) => html`<tr key=${one.name}><th scope="row">${one.name}</th>${cell("Size", size(one.size))}
        ${cell("Platforms", one.platforms.join(", "))}${cell("Pushed", `${ago(one.pushed_ms, at)} ago by ${userOf(one.pushed_by)}`)}${cell("Used by", usersOf(one))}
        <td class="actions">${isOperator && !one.used_by.length && remove(one.name, "Nodes will no longer be able to pull this image from the cluster.", `/v1/images/${part(one.name)}`)}</td>
      </tr>`)}<//>${more}`}
    <p>To run a local image on the nodes without a registry: <${Command} text="stratoswarm image push IMAGE" /></p>`;
}

// ---- secrets

function Secrets() {
  const [found, failure, again] = useAnswer("/v1/secrets");
  const [remove, question] = useRemoval(again);
  const [shown, more] = useSome(found?.items || [], SHOWN);
  const at = useClock(30000);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />${question}
    ${shown.length > 0 && html`<${Table} name="Secrets" columns=${["Secret", "Last changed", "Used by", "Action"]}>
      ${shown.map((one) => html`<tr key=${one.name}><th scope="row">${one.name}</th>
        ${cell("Last changed", `${ago(one.set_ms, at)} ago by ${userOf(one.set_by)}`)}${cell("Used by", usersOf(one))}
        <td class="actions">${!one.used_by.length && remove(one.name, "Its value cannot be recovered.", `/v1/secrets/${part(one.name)}`)}</td></tr>`)}<//>${more}`}
    <h2>Set a secret</h2><${NewSecret} known=${found.items} again=${again} />`;
}

/** The value stays in its box alone, and leaves that when it is set. */
function NewSecret({ known, again }) {
  const [name, setName] = useState("");
  const [told, setTold] = useState("");
  const [change, failure] = useChange();
  const before = known.find((one) => one.name === name.trim());
  const submit = async (event) => {
    event.preventDefault();
    const box = event.target.elements.secret;
    setTold("");
    const set = await change("PUT", `/v1/secrets/${part(name.trim())}`, { value: packed(new TextEncoder().encode(box.value)) });
    if (!set) return;
    box.value = "";
    setName("");
    setTold(`${set.name} ${set.is_same ? "already had this value" : "was saved"}${set.updated.length ? `; ${few(set.updated, 3)} will be updated` : ""}.`);
    again();
  };
  const plain = { spellcheck: false, autocapitalize: "none", autocomplete: "off", required: true };
  return html`<form class="panel steps whole-width" onSubmit=${submit}>
    <label>Name <input ...${plain} value=${name} pattern=".*[^. ].*" onInput=${(event) => setName(event.target.value)} /></label>
    <label>Value (never shown again) <textarea ...${plain} name="secret" rows="3" /></label>
    ${before?.used_by.length > 0 && html`<p>A new value updates ${counted(before.used_by.length, "workload")}: ${usersOf(before)}.</p>`}
    <button class="primary">${before ? "Replace secret" : "Save secret"}</button>
    <${Failure} why=${failure} /></form><p role="status">${told}</p>`;
}
