// Small parts that all pages share.
import { createContext, html, useContext, useEffect, useRef, useState } from "./vendor/preact.js";
import { ask, now, useLink, useTopic } from "./wire.js";
import { wayOfError } from "./advice.js";
import { Icon } from "./icon.js";
import { line } from "./shell.js";

// Each state has a colour and a shape, for people who cannot tell the colours apart.
const [DASHED, DOT, CHECK, CROSS, ALERT, UNKNOWN, RING] = [
  "circle-dashed", "circle-dot", "circle-check", "circle-x", "circle-alert", "circle-question-mark", "circle",
];
const LOOKS = {
  // nodes
  joined: ["busy", DASHED], ready: ["good", DOT], suspect: ["warn", UNKNOWN], down: ["bad", CROSS], left: ["calm", RING], revoked: ["calm", "circle-slash"],
  cordoned: ["calm", "circle-pause"], draining: ["calm", "circle-arrow-right"],
  // workloads and their replicas
  pending: ["warn", "clock"], assigned: ["busy", DASHED], preparing: ["busy", DASHED], starting: ["busy", "loader-circle"], scheduled: ["calm", "clock"],
  running: ["good", DOT], stopping: ["calm", DASHED], succeeded: ["good", CHECK], failed: ["bad", CROSS], stopped: ["calm", "circle-stop"], lost: ["bad", UNKNOWN],
  restarting: ["bad", "rotate-cw"], unhealthy: ["bad", ALERT], unreachable: ["bad", ALERT], failing: ["bad", ALERT],
  // fleets and their devices
  testing: ["busy", "circle-pause"], paused: ["warn", "circle-pause"], blocked: ["bad", "circle-slash"], offline: ["warn", UNKNOWN], switching: ["busy", "rotate-cw"],
  fetching: ["busy", "download"], queued: ["busy", "clock"], waiting: ["calm", "clock"], pinned: ["calm", "lock"],
  // coordinators
  leads: ["good", DOT], votes: ["good", RING], follows: ["calm", RING], "only-votes": ["good", RING], waits: ["calm", RING], silent: ["bad", CROSS],
  // what the page says of them itself
  ailing: ["warn", "triangle-alert"], updating: ["busy", "rotate-cw"], idle: ["calm", RING], "partly-stopped": ["warn", "circle-pause"], unknown: ["calm", UNKNOWN],
};

const STATE_NAMES = {
  suspect: "not responding", ailing: "degraded", leads: "leader", votes: "voter", follows: "follower", "only-votes": "voter only", waits: "waiting",
  silent: "not responding", "partly-stopped": "partly stopped", fetching: "downloading",
};

/** Returns what the page calls a state. */
export const stateName = (state) => STATE_NAMES[state] || state;

/** Returns the tone and icon of a state. */
export const look = (state) => LOOKS[state] || ["calm", RING]; // of a newer coordinator

/** Returns how a node is to be looked at: its state, or that something is to be done although it is ready. */
export function mood(node) {
  if (node.state !== "ready") return node.state;
  if (node.availability !== "active") return node.availability;
  return node.next_step ? "ailing" : "ready";
}

/** A state as a coloured label; with `isPlain` it has no icon. */
export function State({ of, words = stateName(of), isPlain }) {
  const [tone, icon] = look(of);
  return html`<span class="state ${tone}">${!isPlain && html`<${Icon} name=${icon} />`}${words}</span>`;
}

/** Stands in place of an empty list, and says what it is for. */
export const Empty = ({ icon, title, children }) => html`<div class="panel empty"><span class="badge calm"><${Icon} name=${icon} /></span>
  <strong>${title}</strong><p class="quiet">${children}</p></div>`;

/** Lets the browser save a file. */
export function saveAs(name, blob) {
  const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(blob), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}

/** A button that copies a text; `of` says which, for whoever does not see what stands beside it. */
export function Copy({ text, of = text, kind }) {
  const [done, setDone] = useState("Copy");
  useEffect(() => {
    const id = done !== "Copy" && setTimeout(() => setDone("Copy"), 2000);
    return () => clearTimeout(id);
  }, [done]);
  const copy = () => navigator.clipboard.writeText(text).then(() => setDone("Copied"), () => setDone("Copying failed; select the text"));
  return html`<button type="button" class=${kind} onClick=${copy} aria-label="${done}: ${of}">${done}</button>`;
}

/** The version of a node's agent, with the one that it lacks. */
export const versionOf = (node) => (node.behind ? `${node.version} (behind ${node.behind})` : node.version);

/** A command to be typed, with a button that copies it. */
export const Command = ({ text }) => html`<span class="command"><code>${text}</code> <${Copy} text=${text} /></span>`;

// An address that means the machine itself, whichever that is.
const HERE = /^(127\.[\d.]+|\[::1\]|(.+\.)?localhost\.?)(:\d+)?$/i;

/** Says so where what is meant for other machines leads to an address that none of them reaches. */
export const OnlyHere = ({ addresses }) => (addresses.length > 0 && addresses.every((one) => HERE.test(one))
  ? html`<p class="warn">This uses the address ${addresses[0]}, which works only on the coordinator's machine</p>` : null);

/** What to do next, in the coordinator's words; two spaces or a colon stand before the commands in it. */
export function Advice({ text }) {
  const part = (words) => {
    const [, command, after] = /^((?:stratoswarm|swarmlet) [^,;:]+)([,;:]?)$/.exec(words) || [];
    return command ? html`<${Command} text=${command} />${after} ` : `${words} `;
  };
  return html`<div class="next">next: ${text.trim().replace(/: (?=stratoswarm |swarmlet )/g, ":  ").split(/ {2,}/).map(part)}</div>`;
}

/** Returns a way of `advice.js` if the user may open its page. */
export const allowed = (way, may) => (way?.role && !may(way.role, true) ? undefined : way);

/** What was refused: what, what stayed as it was, and what to do; a form has fields where a command has options. */
export function Failure({ why }) {
  const may = useMay();
  if (!why) return null;
  const way = allowed(wayOfError(why), may);
  const what = (why.what || String(why)).replace(/^the coordinator cannot take this request: | \(--[\w-]+\)/g, "");
  return html`<div class="failure" role="alert"><strong>${what}</strong>
    ${why.unchanged && html`<p>${why.unchanged}</p>`}
    ${way ? html`<p class="tools">${way.text}${way.href !== location.hash && html`<a class="button" href=${way.href}>${way.label}</a>`}</p>`
    : why.next && html`<${Advice} text=${why.next.replace(/^--([\w-]+) (\S+|'.*')$/, "use the $1 $2")} />`}</div>`;
}

/** Returns what makes a change and gives its answer, and why the last one was refused. Two clicks make one change. */
export function useChange() {
  const [failure, setFailure] = useState(null);
  const isBusy = useRef(false); // not shown: a button that is switched off loses the keyboard's focus
  const change = async (method, path, body) => {
    if (isBusy.current) return null;
    isBusy.current = true;
    setFailure(null);
    try { return (await ask(method, path, body)) || {}; } catch (why) { setFailure(why); return null; } finally { isBusy.current = false; }
  };
  return [change, failure];
}

/**
 * Returns what runs some requests as one task, what it says while it is busy, and why the last task failed.
 * @returns {Task}
 */
export function useTask() {
  const [state, setState] = useState({});
  const isBusy = useRef(false);
  const run = async (busy, act) => {
    if (isBusy.current) return;
    isBusy.current = true;
    setState({ busy });
    try { await act(); setState({}); } catch (failure) { setState({ failure }); } finally { isBusy.current = false; }
  };
  return { ...state, run };
}

// Each role may do what those before it may.
const ROLES = ["scraper", "viewer", "operator", "admin"];

/** Who uses the page, as the coordinator knows them; null until that is known. */
export const Me = createContext(null);

/**
 * Returns what says whether whoever uses the page has at least a role: what would be refused is not offered.
 * What concerns the `whole` cluster is refused to people who may use the nodes with one label.
 */
export function useMay() {
  const me = useContext(Me);
  return (role, whole = false) => ROLES.indexOf(me?.role) >= ROLES.indexOf(role) && !(whole && me.scope);
}

/** Returns the command that gives somebody a role and leaves the rest; an administrator is one of the whole cluster. */
export function grantOf({ name, exec, scope }, role) {
  return line(["stratoswarm", "users", "grant", name, role, ...(exec ? ["--exec"] : []), ...(scope ? ["--on", role === "admin" ? "all" : scope] : [])]);
}

/** Says why somebody does not get inside replicas. */
export function NoExec() {
  const me = useContext(Me);
  return html`<p class="panel">This needs the exec permission, which no role includes. An administrator can grant it with:${" "}
    <${Command} text=${grantOf({ ...me, exec: true }, me.role === "admin" ? "admin" : "operator")} /></p>`;
}

/** Asks before something is done that cannot be taken back. */
export function Sure({ text, yes, act, close, children }) {
  const panel = useRef(null);
  useEffect(() => { panel.current.focus(); }, []); // it may stand far from its button
  return html`<div class="panel confirm" tabindex="-1" ref=${panel}><p>${text}</p>${children}<div class="tools">
    <button type="button" class="danger" onClick=${() => { close(); act(); }}>${yes}</button>
    <button type="button" onClick=${close}>Cancel</button></div></div>`;
}

/** Returns a button that asks before it removes something, the question, and why a removal was refused. */
export function useRemoval(again) {
  const [asked, setAsked] = useState(null);
  const [change, failure] = useChange();
  const button = (name, text, path) => html`<button type="button" class="danger" aria-label="Remove ${name} ..."
    onClick=${() => setAsked({ name, text, path })}>Remove ...</button>`;
  return [button, html`${asked && html`<${Sure} key=${asked.path} text=${asked.text} yes="Remove ${asked.name}" close=${() => setAsked(null)}
    act=${async () => await change("DELETE", asked.path) && again()} />`}<${Failure} why=${failure} />`];
}

const REFRESH_MS = 10000;

/**
 * Asks for something that no topic tells, again and again; returns it, why it was refused, and what asks at once.
 * @returns {[any, Refused | null, () => void]}
 */
export function useAnswer(path) {
  const [seen, setSeen] = useState({ answer: null, failure: null });
  const load = useRef(null);
  useEffect(() => {
    if (!path) return undefined;
    let isHere = true;
    load.current = () => ask("GET", path).then(
      (answer) => isHere && setSeen({ answer, failure: null }),
      (failure) => isHere && setSeen((before) => ({ ...before, failure })));
    load.current();
    const id = setInterval(() => document.hidden || load.current(), REFRESH_MS);
    return () => { isHere = false; clearInterval(id); };
  }, [path]);
  return [seen.answer, seen.failure, () => load.current()];
}

const names = new Intl.Collator(undefined, { numeric: true });

/** Orders names as people count: pi-2 stands before pi-10. */
export const inOrder = names.compare;

/** Returns a number with its noun. */
export const counted = (n, one, many = `${one}s`) => `${n} ${n === 1 ? one : many}`;

/** Returns the first names of a list for a sentence, and the number of the others. */
export function few(list, most) {
  const named = list.length > most ? [...list.slice(0, most), `${list.length - most} more`] : list;
  return [named.slice(0, -1).join(", "), named.at(-1)].filter(Boolean).join(" and ");
}

/** Returns the overview of the cluster, once it is known. */
export const useCluster = () => [...(useTopic("cluster").rows?.values() || [])][0];

/** Renders again each `ms`, for what grows older. */
export function useClock(ms = 1000) {
  const [, tick] = useState(0);
  useEffect(() => { const id = setInterval(() => tick((n) => n + 1), ms); return () => clearInterval(id); }, [ms]);
  return now();
}

/** Returns how long ago something was: 12 s, 5 min, 3 h, 2 d. */
export function ago(ms, at = now()) {
  const s = Math.max(0, Math.round((at - ms) / 1000));
  if (s < 90) return `${s} s`;
  if (s < 5400) return `${Math.round(s / 60)} min`;
  if (s < 129600) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86400)} d`;
}

/** How long ago something was, with the time itself for whoever points at it. */
export function Moment({ ms }) {
  return html`<time class="quiet" title=${new Date(ms).toLocaleString()}>${ago(ms, useClock(10000))} ago</time>`;
}

/** Returns a text of the coordinator with its times of day as the reader's clock has them, or as a time from now. */
export function withLocalTimes(text) {
  return text.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d(?::\d\d)?) UTC/g, (_, day, time) => {
    const ms = Date.parse(`${day}T${time}Z`);
    const local = new Date(ms).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
    return ms > now() ? `in ${ago(now(), ms)} (${local})` : local;
  });
}

/** Returns the name of a user, as the log has it, for people. */
export const userOf = (actor) => (actor === "uid:0" ? "root" : actor.replace(/^(user|robot):/, "").replace(/^uid:/, "the local user "));

/** Returns a length of time in its largest unit that is exact: 90 s, 10 min, 7 d. */
export function duration(seconds) {
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([one]) => seconds && seconds % one === 0) || [1, "s"];
  return `${seconds / length} ${unit}`;
}

/** Returns a size as people read it. */
export function size(bytes) {
  if (bytes === null || bytes === undefined) return "–";
  const units = ["B", "kB", "MB", "GB", "TB"];
  let at = 0;
  while (bytes >= 1000 && at < units.length - 1) { bytes /= 1000; at++; }
  return `${bytes < 10 && at ? bytes.toFixed(1) : Math.round(bytes)} ${units[at]}`;
}

export const percent = (permille) => (permille === null || permille === undefined ? "–" : `${permille < 10 ? Math.round(permille) / 10 : Math.round(permille / 10)} %`);
export const degrees = (celsius) => (celsius === null || celsius === undefined ? "–" : `${Math.round(celsius)} °C`);

/** A share of something as a bar; the words beside it say the same. A busy processor is no trouble, so few bars warn. */
export function Bar({ permille, warns }) {
  const tone = warns && permille > 900 ? "warn" : "good";
  return html`<svg class="bar" viewBox="0 0 1000 1" preserveAspectRatio="none" aria-hidden="true">
    <rect class=${tone} width=${permille || 0} height="1" /></svg>`;
}

/** The links to the parts of a page, each a word of the address, a title and perhaps an icon. */
export const Tabs = ({ page, name, current, of }) => html`<nav class="tabs" aria-label=${name}>${of.map(([word, title, icon]) => html`
  <a href="#/${[page, word].filter(Boolean).join("/")}" aria-current=${(current || "") === word ? "page" : undefined}>
    ${icon && html`<${Icon} name=${icon} />`}${title}</a>`)}</nav>`;

/** A table with a title for each column; on a narrow screen each row stands for itself. Its rows are made of `cell`.
 * With `isFixed` its columns have the same widths as those of the tables beside it. */
export function Table({ name, columns, isFixed, children }) {
  return html`<div class="wide" tabindex="0" role="region" aria-label=${name}><table class="list ${isFixed ? "fixed" : ""}">
    <thead><tr>${columns.map((title) => html`<th scope="col">${title === "Action" ? html`<span class="unseen">${title}</span>` : title}</th>`)}</tr></thead><tbody>${children}</tbody></table></div>`;
}

/** One value in a row of a table; `kind` is text for one that may be long. */
export const cell = (column, value, kind = "") => html`<td class=${kind} data-name=${column}>${value}</td>`;

/**
 * Returns the beginning of a long list, and a button that shows as many again: what is drawn costs time at each change.
 * @returns {[any[], unknown]}
 */
export function useSome(list, step) {
  const [most, setMost] = useState(step);
  const left = list.length - most;
  return [list.slice(0, most), left > 0 && html`<p><button type="button" onClick=${() => setMost(most + step)}>Show ${left > step ? `${step} more of ${left}` : `${left} more`}</button></p>`];
}

/** Says that something is not there yet, but only when that takes a moment, or why it does not come. */
export function Loading() {
  return ["starting", "open"].includes(useLink()) ? html`<p class="loading" role="status">Loading ...</p>`
    : html`<h1>No connection</h1><p>This page loads automatically when the connection is back.</p>`;
}

/** Returns a page that is loaded when it is opened: the first view stays small. */
export const lazy = (load, name) => (route) => {
  const [{ module, failure }, setLoaded] = useState({});
  useEffect(() => { load().then((found) => setLoaded({ module: found }), (why) => setLoaded({ failure: why })); }, []);
  if (failure) return html`<${Failure} why=${{ what: "This page failed to load. Reload it." }} />`;
  return module ? html`<${module[name]} ...${route} />` : html`<${Loading} />`;
};

/** What is known of something, as pairs of a name and a value; unknown ones are left out. */
export function Facts({ of }) {
  const known = of.filter(([, value]) => value !== null && value !== undefined && value !== "");
  return html`<dl class="panel facts">${known.map(([name, value]) => html`<div key=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

/** Returns the name and tag of an image, without its registry and digest. @param {string | null} [image] */
export const shortImage = (image) => image?.split("/").pop()?.split("@")[0];

/** Returns a date and time to the second, in the reader's language. @param {number} ms */
export const exactTime = (ms) => new Date(ms).toLocaleString([], { dateStyle: "medium", timeStyle: "medium" });
