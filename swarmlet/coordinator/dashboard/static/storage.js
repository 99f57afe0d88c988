// What the cluster keeps for its apps: volumes with their moves and backups, pushed images, and secrets.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { Advice, ago, cell, Command, counted, Failure, few, inOrder, Loading, Moment, size, Table, Tabs, useAnswer, useChange, useClock, useMay, useRemoval, userOf, useSome } from "./parts.js";
import { packed } from "./credentials.js";

const SHOWN = 100;
const TRANSFER_MS = 1000;
const REFUSED = "SWL-608";
const DAMAGED = "SWL-573";
const part = encodeURIComponent;

export function Storage({ path: [which = ""] }) {
  const isAdmin = useMay()("admin");
  const Page = new Map([["backups", Backups], ["images", Images], ["secrets", Secrets]]).get(which) || Volumes;
  const forAdmin = (tab) => (isAdmin ? [tab] : []);
  return html`<h1>Storage</h1>
    <${Tabs} page="storage" name="Storage" current=${which} of=${[["", "Volumes"], ...forAdmin(["backups", "Backups"]), ["images", "Images"], ...forAdmin(["secrets", "Secrets"])]} />
    <${Page} />`;
}

const usersOf = (one) => few(one.used_by, 3) || "nothing";

// ---- volumes

/** Returns the list of the last transfers, and what asks for it at once; `ended` is called when none is under way any more. */
function useTransfers(ended) {
  const [transfers, , again] = useAnswer("/v1/transfers");
  const isBusy = Boolean(transfers?.items.some((one) => !one.ended));
  useEffect(() => {
    const id = isBusy && setInterval(again, TRANSFER_MS);
    return () => { if (id) { clearInterval(id); ended(); } };
  }, [isBusy]);
  return [html`<div aria-live="polite">${transfers?.items.length > 0 && html`<ul class="rows">${transfers.items.slice(-3).reverse().map((one) => html`
    <li key=${one.id}><span class=${one.code ? "bad" : one.ended ? "good" : "busy"} aria-hidden="true">${one.code ? "✕" : one.ended ? "✓" : "◌"}</span>
      ${" "}<strong>${one.name}</strong>${one.code && " has failed"}: ${[stageOf(one), ...one.warnings].join("; ")}
      ${adviceFor(one) && html`<${Advice} text=${adviceFor(one)} />`}</li>`)}</ul>`}</div>`, again];
}

const adviceFor = (one) => (one.code === DAMAGED ? "no data was changed; choose an earlier backup" : one.code === REFUSED && one.fields.hint);

/** A form has a choice where the command has `--to`. */
const stageOf = (one) => (one.code === REFUSED ? one.fields.detail : one.stage.replace(/ --to (\S+) {2}restores on another node/, "choose another device, such as $1"));

function Volumes() {
  const [found, failure, again] = useAnswer("/v1/volumes");
  const [transfers, askTransfers] = useTransfers(again);
  const owners = new Map();
  for (const one of found?.items || []) owners.set(one.app || one.workload, [...(owners.get(one.app || one.workload) || []), one]);
  const [shown, more] = useSome([...owners].sort(([a], [b]) => inOrder(a, b)), SHOWN / 5);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />
    ${transfers}
    ${owners.size === 0 && html`<p class="quiet">No app has a volume yet</p>`}
    ${shown.map(([name, list]) => html`<${Owner} key=${name} name=${name} list=${list} silent=${found.silent}
      again=${() => { again(); askTransfers(); }} />`)}${more}`;
}

/** The volumes of one application, or of a workload that has none. */
function Owner({ name, list, silent, again }) {
  const [open, setOpen] = useState("");
  const [remove, question] = useRemoval(again);
  const [shown, more] = useSome(list, SHOWN);
  const at = useClock(30000);
  const may = useMay();
  const toggle = (title) => html`<button type="button" aria-label="${title} ${name} ..." aria-expanded=${open === title}
    onClick=${() => setOpen(open === title ? "" : title)}>${title} ...</button>`;
  const Form = open === "Move" ? Move : Backup;
  const removal = (one) => remove(`${one.name} of ${one.service || one.workload} on ${one.node}`,
    one.lost ? "Its lost data is given up, and its app begins empty." : `Its ${size(one.size)} of data are destroyed for good.`,
    `/v1/nodes/${one.node_uid}/volumes/${part(one.workload)}/${one.replica}/${part(one.name)}`);
  return html`<div class="heading"><h2>${name} <span class="quiet">${size(list.reduce((sum, one) => sum + one.size, 0))}</span></h2>
      <div class="tools">${may("admin") && toggle("Back up")}${may("operator") && toggle("Move")}</div></div>
    ${open && html`<${Form} name=${name} list=${list} begun=${() => { setOpen(""); again(); }} />`}${question}
    <${Table} name="Volumes of ${name}" columns=${["Volume", "Of", "Device", "Size", "Last used", "Last backup", "Action"]}>
      ${shown.map((one) => html`<tr key="${one.node_uid}/${one.workload}/${one.replica}/${one.name}"><th scope="row">${one.name}</th>
        ${cell("Of", `${one.service || one.workload}${one.replica ? `, replica ${one.replica}` : ""}`)}
        ${cell("Device", one.lost ? html`<span class="bad">lost from ${one.node}</span>` : html`<a href="#/nodes/${one.node_uid}">${one.node}</a>`)}
        ${cell("Size", `${!one.size && (one.lost || Object.hasOwn(silent, one.node)) ? "?" : size(one.size)}${one.limit ? ` of ${size(one.limit)}` : ""}`)}
        ${cell("Last used", one.used_by ? "now" : `${ago(one.used_ms, at)} ago`)}
        ${cell("Last backup", one.backed_up_ms ? `${ago(one.backed_up_ms, at)} ago` : "never")}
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

/** Returns a title and a request for each node of each folder; folders that are named for backups come first. */
const placesOf = (folders) => [...folders].sort((a, b) => /backup/.test(b.name) - /backup/.test(a.name))
  .flatMap(({ name: folder, nodes }) => nodes.map((node) => [`${folder} on ${node}`, { folder, node }]));

const NoFolder = () => html`<p>No device lends a folder for backups. To lend one, start the agent of a device with <code>SWARM_FOLDERS=backups=/mnt/disk</code>.</p>`;

/** Returns the names of the devices that take work, once they are known. */
function useTakers(fits = () => true) {
  const { rows } = useTopic("node-states");
  const takes = (node) => node.state === "ready" && node.availability === "active" && fits(node);
  return rows && [...rows.values()].filter(takes).map((node) => node.name).sort(inOrder);
}

function Backup({ name, begun }) {
  const [found, failure] = useAnswer("/v1/folders");
  if (!found) return html`<${Failure} why=${failure} />`;
  const choices = placesOf(found.items.filter((one) => !one.read_only));
  return html`<${Transfer} label="Into the folder" choices=${choices} path="/v1/backups/${part(name)}" verb="Back up" begun=${begun}>
    ${choices.length === 0 && html`<${NoFolder} />`}
    <p>Into a file on your machine: <${Command} text="stratoswarm volume backup ${name}" /></p><//>`;
}

function Move({ name, list, begun }) {
  const names = useTakers((node) => !list.every((one) => one.node_uid === node.node_uid));
  return html`<${Transfer} label="To the device" choices=${(names || []).map((node) => [node, { node, workload: name }])} path="/v1/moves" verb="Move" begun=${begun}>
    <p>${names?.length === 0 ? "No other device takes work." : `${name} moves with its data, and stops for the last part of the copy.`}</p><//>`;
}

// ---- backups

function Backups() {
  const [found, failure] = useAnswer("/v1/folders");
  const [volumes, , askVolumes] = useAnswer("/v1/volumes");
  const [transfers, askTransfers] = useTransfers(askVolumes);
  const [title, setTitle] = useState("");
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const places = placesOf(found.items);
  const [chosen, place] = places.find(([one]) => one === title) || places[0] || [];
  return html`${transfers}
    ${place ? html`<p><label>In the folder <select value=${chosen} onChange=${(event) => setTitle(event.target.value)}>
      ${places.map(([one]) => html`<option key=${one} value=${one}>${one}</option>`)}</select></label></p>
      <${Folder} key=${chosen} place=${place} volumes=${volumes?.items || []} begun=${askTransfers} />` : html`<${NoFolder} />`}
    <p>From a file on your machine, or beside the app that runs: <${Command} text="stratoswarm volume restore --help" /></p>`;
}

/** The backups in one folder of one device. */
function Folder({ place, volumes, begun }) {
  const [found, failure] = useAnswer(`/v1/folders/${part(place.folder)}/backups?node=${part(place.node)}`);
  const [asked, setAsked] = useState(null);
  const [shown, more] = useSome(found?.items || [], SHOWN);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />
    ${asked && html`<${Restore} key=${asked.name} backup=${asked} place=${place} close=${() => setAsked(null)} begun=${begun}
      present=${volumes.filter((one) => (one.app || one.workload) === asked.app)} />`}
    ${shown.length === 0 ? html`<p class="quiet">This folder has no backup yet</p>` : html`<${Table} name="Backups" columns=${["App", "Made", "Size", "Action"]}>
      ${shown.map((one) => html`<tr key=${one.name}><th scope="row">${one.app}</th>
        ${cell("Made", html`${timeOf(one)}, <${Moment} ms=${one.made_ms} />`)}${cell("Size", size(one.size))}
        <td class="actions"><button type="button" aria-label="Restore ${one.app} of ${timeOf(one)} ..." onClick=${() => setAsked(one)}>Restore ...</button></td>
      </tr>`)}<//>${more}`}`;
}

const timeOf = (backup) => new Date(backup.made_ms).toLocaleString([], { dateStyle: "medium", timeStyle: "medium" });

const nodesOf = (volumes) => [...new Set(volumes.map((one) => one.node))];

/** Returns the copy of each volume that was used last. */
const lastUsed = (volumes) => [...new Map([...volumes].sort((a, b) => Boolean(a.used_by) - Boolean(b.used_by) || a.used_ms - b.used_ms)
  .map((one) => [`${one.workload}/${one.replica}/${one.name}`, one])).values()];

/** Asks before a restore. Without `present` volumes it replaces nothing, so data that the page missed makes the coordinator refuse. */
function Restore({ backup, place, present, begun, close }) {
  const [change, failure] = useChange();
  const [chosen, setChosen] = useState("");
  const { rows } = useTopic("node-states");
  const names = useTakers() || [];
  const form = useRef(null);
  useEffect(() => { form.current.focus(); }, []); // it may stand far from its button
  const homes = lastUsed(present);
  const away = nodesOf(homes.filter((one) => rows && rows.get(one.node_uid)?.state !== "ready"));
  const to = chosen || (away.length > 0 && names[0]) || "";
  const replaced = nodesOf(present).filter((node) => (to ? [to] : nodesOf(homes)).includes(node));
  const staying = nodesOf(present).filter((node) => !replaced.includes(node));
  const submit = async (event) => {
    event.preventDefault();
    if (!await change("POST", `/v1/backups/${part(backup.name)}/restore`, { ...place, to, replace: present.length > 0 })) return;
    close();
    begun();
  };
  return html`<form class="panel steps" tabindex="-1" ref=${form} aria-label="Restore ${backup.app}" onSubmit=${submit}>
    <p>${backup.app} starts with the data and the version of ${timeOf(backup)}.</p>
    <label>On the device <select value=${to} onChange=${(event) => setChosen(event.target.value)}>
      ${away.length === 0 && html`<option value="">${homes.length > 0 ? "where its data is" : "that fits best"}</option>`}
      ${names.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}</select></label>
    <p aria-live="polite">${away.length > 0 && `Its data is on ${few(away, 3)}, which does not answer. `}
      ${replaced.length > 0 && html`<strong>What it has now on ${few(replaced, 3)} is destroyed for good.</strong>${" "}`}
      ${staying.length > 0 && `What it has on ${few(staying, 3)} stays there unused, until you remove it under Volumes.`}</p>
    <div class="tools"><button class=${present.length > 0 ? "danger" : "primary"}>Restore ${backup.app}</button><button type="button" onClick=${close}>Cancel</button></div>
    <${Failure} why=${failure} /></form>`;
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
    ${shown.length > 0 && html`<${Table} name="Images" columns=${["Image", "Size", "For", "Pushed", "Used by", "Action"]}>
      ${shown.map((one) => html`<tr key=${one.name}><th scope="row">${one.name}</th>${cell("Size", size(one.size))}
        ${cell("For", one.platforms.join(", "))}${cell("Pushed", `${ago(one.pushed_ms, at)} ago by ${userOf(one.pushed_by)}`)}${cell("Used by", usersOf(one))}
        <td class="actions">${isOperator && !one.used_by.length && remove(one.name, "Devices can no longer get it from the cluster.", `/v1/images/${part(one.name)}`)}</td>
      </tr>`)}<//>${more}`}
    <p>An image of your machine runs on every device without a registry: <${Command} text="stratoswarm image push IMAGE" /></p>`;
}

// ---- secrets

function Secrets() {
  const [found, failure, again] = useAnswer("/v1/secrets");
  const [remove, question] = useRemoval(again);
  const [shown, more] = useSome(found?.items || [], SHOWN);
  const at = useClock(30000);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />${question}
    ${shown.length > 0 && html`<${Table} name="Secrets" columns=${["Secret", "Set", "Used by", "Action"]}>
      ${shown.map((one) => html`<tr key=${one.name}><th scope="row">${one.name}</th>
        ${cell("Set", `${ago(one.set_ms, at)} ago by ${userOf(one.set_by)}`)}${cell("Used by", usersOf(one))}
        <td class="actions">${!one.used_by.length && remove(one.name, "Nobody can bring its value back.", `/v1/secrets/${part(one.name)}`)}</td></tr>`)}<//>${more}`}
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
    setTold(`${set.name} ${set.is_same ? "had this value" : "is set"}${set.updated.length ? `; ${few(set.updated, 3)} will get it` : ""}.`);
    again();
  };
  const plain = { spellcheck: false, autocapitalize: "none", autocomplete: "off", required: true };
  return html`<form class="panel steps whole-width" onSubmit=${submit}>
    <label>Name <input ...${plain} value=${name} pattern=".*[^. ].*" onInput=${(event) => setName(event.target.value)} /></label>
    <label>Value, which is never shown again <textarea ...${plain} name="secret" rows="3" /></label>
    ${before?.used_by.length > 0 && html`<p>A new value updates ${counted(before.used_by.length, "workload")}: ${usersOf(before)}.</p>`}
    <button class="primary">${before ? "Replace it" : "Set it"}</button>
    <${Failure} why=${failure} /></form><p role="status">${told}</p>`;
}
