// The backups in lent folders, and the restore of one of those or of an uploaded file.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { cell, exactTime, Failure, few, Loading, Moment, size, Table, useAnswer, useChange, useSome } from "./parts.js";
import { untilEnded } from "./deploying.js";
import { NoFolder, placesOf, useTakers, useTransfers } from "./transfers.js";

const SHOWN = 100;
// The server of  stratoswarm ui  takes no larger request.
const PIECE = 2 * 1024 * 1024 - 1;
const part = encodeURIComponent;

export function Backups() {
  const [found, failure] = useAnswer("/v1/folders");
  const [volumes, , askVolumes] = useAnswer("/v1/volumes?fleets=false");
  const [transfers, askTransfers] = useTransfers(askVolumes);
  const [title, setTitle] = useState("");
  const [asked, setAsked] = useState(null);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const places = placesOf(found.items);
  const [chosen, place] = places.find(([one]) => one === title) || places[0] || [];
  return html`${transfers}
    ${asked && html`<${Restore} key=${asked.path} backup=${asked} close=${() => setAsked(null)} begun=${askTransfers}
      present=${(volumes?.items || []).filter((one) => (one.backup_name || one.app || one.workload) === asked.app)} />`}
    ${place ? html`<p><label>Folder <select value=${chosen} onChange=${(event) => setTitle(event.target.value)}>
      ${places.map(([one]) => html`<option key=${one} value=${one}>${one}</option>`)}</select></label></p>
      <${Folder} key=${chosen} place=${place} choose=${setAsked} />` : html`<${NoFolder} />`}
    <${Upload} choose=${setAsked} />`;
}

/** The backups in one folder of one device. */
function Folder({ place, choose }) {
  const [found, failure] = useAnswer(`/v1/folders/${part(place.folder)}/backups?node=${part(place.node)}`);
  const [shown, more] = useSome(found?.items || [], SHOWN);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  return html`<${Failure} why=${failure} />
    ${shown.length === 0 ? html`<p class="quiet">This folder has no backups yet</p>` : html`<${Table} name="Backups" columns=${["App", "Created", "Size", "Action"]}>
      ${shown.map((one) => html`<tr key=${one.name}><th scope="row">${one.origin?.app || one.app}</th>
        ${cell("Created", html`${timeOf(one)}, <${Moment} ms=${one.made_ms} />`)}${cell("Size", size(one.size))}
        <td class="actions"><button type="button" aria-label="Restore ${one.app} of ${timeOf(one)} ..."
          onClick=${() => choose({ ...one, place, path: `/v1/backups/${part(one.name)}/restore` })}>Restore ...</button></td>
      </tr>`)}<//>${more}`}`;
}

/** Returns the application and the time of a backup, which stand in the file after its first header. */
async function describe(file) {
  const start = await file.slice(512, 65536).text();
  const [, app, made] = /"name": "([a-z0-9-]+)",\s+"made_ms": (\d+)/.exec(start) || [];
  if (!app) throw { what: `${file.name} is not a backup of an app, or it was compressed` };
  const [, origin] = /"origin": \{\s+"app": "([^"]+)"/.exec(start) || [];
  return { app, made_ms: Number(made), origin: { app: origin } };
}

/** Uploads a backup to the coordinator, piece by piece. */
function Upload({ choose }) {
  const [state, setState] = useState({});
  const current = useRef(null);
  useEffect(() => () => { current.current = null; }, []);
  const send = async (event) => {
    const [file] = event.target.files;
    if (!file) return;
    current.current = file;
    event.target.value = "";
    const path = `/v1/restores/uploads/${part(file.name)}`;
    try {
      const backup = await describe(file);
      for (let held = 0; held < file.size;) {
        setState({ held, size: file.size });
        const piece = new Uint8Array(await file.slice(held, held + PIECE).arrayBuffer());
        ({ held } = await ask("PUT", `${path}?offset=${held}&size=${file.size}`, piece));
        if (current.current !== file) return;
      }
      setState({});
      choose({ ...backup, path });
    } catch (failure) {
      setState({ failure });
    }
  };
  return html`<h2>Restore from a file</h2>
    <p><label>Backup file <input type="file" accept=".tar" onChange=${send} /></label></p>
    ${state.size > 0 && html`<p><progress aria-label="Upload" value=${state.held} max=${state.size} /> ${size(state.held)} of ${size(state.size)}${" "}
      <button type="button" onClick=${() => { current.current = null; setState({}); }}>Cancel the upload</button></p>`}
    <${Failure} why=${state.failure} />`;
}

export const timeOf = (backup) => exactTime(backup.made_ms);

const nodesOf = (volumes) => [...new Set(volumes.map((one) => one.node))];

/** Returns the copy of each volume that was used last. */
const lastUsed = (volumes) => [...new Map([...volumes].sort((a, b) => Boolean(a.used_by) - Boolean(b.used_by) || a.used_ms - b.used_ms)
  .map((one) => [`${one.workload}/${one.replica}/${one.name}`, one])).values()];

/** Asks before a restore. */
export const Restore = (props) => html`<${props.backup.origin?.app?.includes("@") ? DeviceRestore : AppRestore} ...${props} />`;

/** A device of a fleet gets back only its data: it keeps its revision, and has no copy under another name. */
function DeviceRestore({ backup, begun, close }) {
  const [app, source] = backup.origin.app.split("@");
  const [change, failure] = useChange();
  const [typed, setTyped] = useState(source);
  const form = useRef(null);
  useEffect(() => { form.current.focus(); }, []); // it may stand far from its button
  const to = typed.trim();
  const send = async (isDryRun) => {
    const answer = form.current.reportValidity() && await change("POST", backup.path, { ...backup.place, to, replace: true, dry_run: isDryRun });
    if (answer && !isDryRun) close();
    if (answer) begun(answer);
  };
  return html`<form class="panel confirm steps" tabindex="-1" ref=${form} aria-label="Restore ${app} on a device" onSubmit=${(event) => { event.preventDefault(); send(false); }}>
    <p>The device will get the data that ${app} had on ${source} on ${timeOf(backup)}. It keeps its revision, and no other device changes.</p>
    <label>Restore on device <input required pattern=".*\\S.*" value=${typed} autocapitalize="none" spellcheck=${false} onInput=${(event) => setTyped(event.target.value)} /></label>
    <p aria-live="polite"><strong>The current data of ${app} on ${to || "that device"} will be deleted permanently.</strong></p>
    <div class="tools"><button class="danger">Restore ${app} on ${to}</button>
      <button type="button" onClick=${() => send(true)}>Check without restoring</button><button type="button" onClick=${close}>Cancel</button></div>
    <${Failure} why=${failure} /></form>`;
}

/** Without `present` volumes it replaces nothing, so data that the page missed makes the coordinator refuse. */
function AppRestore({ backup, present, begun, close }) {
  const [change, failure] = useChange();
  const [chosen, setChosen] = useState("");
  const [copy, setCopy] = useState("");
  const [volumes, setVolumes] = useState("");
  const [privileged, setPrivileged] = useState(false);
  const [partial, setPartial] = useState(false);
  const { rows } = useTopic("node-states");
  const names = useTakers() || [];
  const form = useRef(null);
  useEffect(() => { form.current.focus(); }, []); // it may stand far from its button
  const name = copy.trim() || backup.app;
  const only = volumes.split(/[\s,]+/).filter(Boolean);
  const own = name === backup.app ? present : [];
  const homes = lastUsed(own);
  const away = nodesOf(homes.filter((one) => rows && rows.get(one.node_uid)?.state !== "ready"));
  const to = chosen || (away.length > 0 && names[0]) || "";
  const replaced = nodesOf(own).filter((node) => (to ? [to] : nodesOf(homes)).includes(node));
  const staying = nodesOf(own).filter((node) => !replaced.includes(node));
  const send = async (isDryRun) => {
    // An earlier coordinator refuses the fields that it does not know, so those that say nothing are left out.
    const more = { only: only.length > 0 ? only : undefined, name: copy.trim() || undefined, dry_run: isDryRun || undefined,
      privileged: privileged || undefined, partial: partial || undefined };
    const options = { ...backup.place, to, replace: own.length > 0, ...more };
    const answer = await change("POST", backup.path, options);
    if (!answer) return;
    if (!isDryRun) close();
    begun(answer);
    // The restore goes to the node that its check has named.
    const checked = isDryRun && !to && homes.length === 0 && await untilEnded(answer.items[0], () => {}).catch(() => {});
    if (checked?.nodes?.length === 1) setChosen((now) => now || checked.nodes[0]);
  };
  return html`<form class="panel steps" tabindex="-1" ref=${form} aria-label="Restore ${backup.app}" onSubmit=${(event) => { event.preventDefault(); send(false); }}>
    <p>${name} will get the data ${only.length === 0 && "and the version "}that it had on ${timeOf(backup)}.</p>
    <label>Restore on node <select value=${to} onChange=${(event) => setChosen(event.target.value)}>
      ${away.length === 0 && html`<option value="">${homes.length > 0 ? "the node that has its data" : "choose automatically"}</option>`}
      ${names.map((one) => html`<option key=${one} value=${one}>${one}</option>`)}</select></label>
    <label>Restore as a copy named <input value=${copy} placeholder="no copy" onInput=${(event) => setCopy(event.target.value)} /></label>
    <label>Only these volumes <input value=${volumes} placeholder="all" onInput=${(event) => setVolumes(event.target.value)} /></label>
    <details><summary>More choices</summary>
      <p><label><input type="checkbox" checked=${privileged} onChange=${(event) => setPrivileged(event.target.checked)} /> Allow privileged access to the node, if the backup asks for it</label></p>
      <p><label><input type="checkbox" checked=${partial} onChange=${(event) => setPartial(event.target.checked)} /> Accept a partial restore</label></p></details>
    <p aria-live="polite">${away.length > 0 && `Its data is on ${few(away, 3)}, which is offline. `}
      ${replaced.length > 0 && html`<strong>Its current data ${only.length > 0 && `in ${few(only, 3)} `}on ${few(replaced, 3)} will be deleted permanently.</strong>${" "}`}
      ${staying.length > 0 && `Its data on ${few(staying, 3)} is kept but not used. You can remove it under Storage.`}</p>
    <div class="tools"><button class=${own.length > 0 ? "danger" : "primary"}>Restore ${name}</button>
      <button type="button" onClick=${() => send(true)}>Check without restoring</button><button type="button" onClick=${close}>Cancel</button></div>
    <${Failure} why=${failure} /></form>`;
}
