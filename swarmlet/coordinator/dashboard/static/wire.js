// Talks to the coordinator: requests, and one stream for everything that changes.
import { useEffect, useState } from "./vendor/preact.js";
import { codeOf, newToken } from "./credentials.js";
import { byRequest, bySocket, linesOf } from "./carriers.js";

// A proxy may serve the page in a folder of its site, and several clusters beside each other.
const FOLDER = new URL(".", location.href).pathname.slice(0, -1);
// Whole, because browsers refuse requests with the password that a screen on the wall may have in its address.
const HOME = location.origin + FOLDER;
// Where the browser keeps our session, for this tab and others.
const SESSION = `stratoswarm${FOLDER}`;
// What names a row of each topic.
const KEYS = {
  cluster: "cluster_id", nodes: "node_uid", "node-states": "node_uid", node: "node_uid", workloads: "workload_id", workload: "workload_id",
  events: "sequence", pairings: "pairing_id", problems: "problem_id", apps: "key", app: "key",
  replicas: "assignment_id", values: "node", devices: "node_uid", "fleet-data": "key",
};
// Topics whose last rows are kept for a time without news.
const MOST_KEPT = 30;
const LONGEST_PAUSE_MS = 10000;
// The code for a coordinator that does not run; its words are for whoever can start it.
const AWAY = "SWL-700";
const AGAIN_MS = 10000;
// A tab that nobody sees needs no news.
const HIDDEN_MS = 5 * 60 * 1000;

/** What the coordinator refused, in its own words. */
export class Refusal extends Error {
  /** @param {Partial<Refused>} told */
  constructor({ code, what, unchanged, next, fields }) {
    super(what);
    Object.assign(this, { code, what, unchanged, next, fields });
  }
}

// ---- who we are

const SIGN_IN_TRIES = 3;

/** Returns whether an address brings a code. */
export const hasCode = (hash) => /^#[ti]=/.test(hash);

/**
 * Exchanges the code in the page's address for a session, which other tabs have too, and takes it out of there. Behind
 * `#t=` stands one of `stratoswarm ui`, or a token; behind `#i=` an invitation. Returns why that is refused.
 */
export async function begin() {
  const [, kind, code] = /^#([ti])=([\w-]+)/.exec(location.hash) || [];
  if (!code) return null;
  history.replaceState(null, "", `${location.pathname}#/`);
  for (let left = SIGN_IN_TRIES; left; left--) { // the address no longer has the code, so a reload cannot repeat this
    try {
      await (kind === "i" ? logIn(code) : openSession(code));
      break;
    } catch (why) {
      if (why instanceof Refusal && why.code) return why;
    }
  }
  return null; // of all else the stream finds out too, and says so
}

async function openSession(code) {
  const answer = await fetch(`${HOME}/session`, { method: "POST", body: code });
  if (answer.ok) localStorage.setItem(SESSION, await answer.text());
}

async function logIn(code) {
  const { token: session, digest } = await newToken();
  await ask("POST", "/v1/login", { code: codeOf(code), digest }, "");
  localStorage.setItem(SESSION, JSON.stringify({ session }));
}

function begun() {
  try { return JSON.parse(localStorage.getItem(SESSION)) || {}; } catch { return {}; }
}
const token = () => begun().session || "";

export const hasSession = () => Boolean(token());

/** Forgets the session in all tabs of this browser. */
export function signOut() {
  localStorage.removeItem(SESSION);
  sessionStorage.removeItem(SESSION);
  location.reload();
}

/** Returns whether the server of the page makes join tokens: only one on the user's own machine may know them. */
export const invites = () => Boolean(begun().invites);

/** Returns whether `stratoswarm ui` serves the page; the coordinator serves it by HTTPS alone. */
export const isRelayed = () => location.protocol !== "https:";

/** Returns who used the page last in this tab, for a page that is loaded while the coordinator is away. */
export function lastUser() {
  try { return JSON.parse(sessionStorage.getItem(SESSION)); } catch { return null; }
}

export function keepUser(me) {
  try { sessionStorage.setItem(SESSION, JSON.stringify(me)); } catch { /* a browser that keeps nothing */ }
}

// ---- requests

// Without a session a proxy may know who we are, by a header of the same name.
const headersOf = (session) => (session ? { Authorization: `Bearer ${session}` } : {});

/** Asks once and returns the answer; throws a Refusal. A change gets a key of its own, so that it is made once. */
export async function ask(method, path, body, session = token()) {
  const text = await (await answerTo(method, path, body, session)).text();
  return text ? JSON.parse(text) : null;
}

/** Returns the text of an answer; throws the Refusal that may stand behind a mark at its end. */
export async function askText(path) {
  const answer = await answerTo("GET", path, undefined, token());
  const mark = answer.headers.get("Failure-Mark");
  const [text, failure] = mark ? (await answer.text()).split(mark) : [await answer.text()];
  if (failure) throw new Refusal(JSON.parse(failure).error);
  return text;
}

/** Returns an answer as a file. */
export const askFile = async (path) => (await answerTo("GET", path, undefined, token())).blob();

/** Posts a request, and yields the lines of JSON of its answer; throws the Refusal that may stand behind a mark at its end. */
export async function* askLines(path, body) {
  const answer = await answerTo("POST", path, body, token());
  const mark = answer.headers.get("Failure-Mark");
  for await (const line of linesOf(answer)) {
    if (mark && line.includes(mark)) throw new Refusal(JSON.parse(line.split(mark)[1]).error);
    if (line) yield JSON.parse(line);
  }
}

async function answerTo(method, path, body, session) {
  const headers = headersOf(session);
  if (method !== "GET") headers["Idempotency-Key"] = crypto.getRandomValues(new Uint32Array(4)).join("-");
  let answer;
  try {
    answer = await fetch(HOME + path, { method, headers, body: body instanceof Uint8Array ? body : JSON.stringify(body) });
  } catch {
    throw new Refusal({ code: "", what: "The dashboard's server is not responding. If  stratoswarm ui  has exited, run it again." });
  }
  if (answer.ok) return answer;
  if (answer.status === 401) setState("signed-out");
  let told = { code: "", what: `${answer.status} ${answer.statusText}` };
  try { told = (await answer.json()).error; } catch { /* not one of ours */ }
  throw new Refusal(told.code === AWAY ? { code: AWAY, what: "The coordinator is not responding", unchanged: told.unchanged } : told);
}

/** Returns a WebSocket to a route; its first message says who we are. */
export function openSocket(path) {
  const socket = new WebSocket((HOME + path).replace(/^http/, "ws"));
  socket.binaryType = "arraybuffer";
  socket.addEventListener("open", () => socket.send(JSON.stringify({ auth: token() })));
  return socket;
}

// ---- the stream

let carrier = null;
let isConnecting = false;
let state = "starting";
let ahead = 0; // milliseconds by which the coordinator's clock is ahead of ours
let tries = 0; // since there was news
let pause = 0;
let last = 0;
const watched = new Map(); // by number: what to ask for, and whom to tell
const followers = new Set();

function setState(now) {
  if (now === state) return;
  state = now;
  for (const follow of followers) follow(now);
}

/** Returns the coordinator's time in Unix milliseconds. */
export const now = () => Date.now() + ahead;

/** Opens the stream, and opens it again whenever it breaks. */
export async function connect() {
  clearTimeout(pause);
  if (isConnecting || document.hidden) return;
  isConnecting = true;
  const wanted = () => [...watched].map(([id, one]) => ({ id, ...one.ask() }));
  const url = `${HOME}/v1/stream`;
  let found = await (carrier = bySocket(url, token(), wanted, hear)).ended;
  if (found === "unheard") {
    refusal = await refusalOfPage();
    if (!refusal) found = await (carrier = byRequest(url, headersOf(token()), wanted, hear)).ended;
  }
  carrier = null;
  if (found === "unheard") found = await isServed() ? "refused" : "gone";
  isConnecting = false;
  if (found === "signed-out") return setState(found);
  if (document.hidden) return; // it goes on once somebody looks
  setState(found);
  pause = setTimeout(connect, Math.min(LONGEST_PAUSE_MS, 250 * 2 ** tries++));
}

function hear(told) {
  if (told.at) ahead = told.at - Date.now();
  tries = 0;
  refusal = null;
  setState("open");
  watched.get(told.id)?.hear(told);
  // What was refused may be there later, such as the output of work that waits.
  if (told.error) setTimeout(() => watched.has(told.id) && carrier?.tell({ id: told.id, ...watched.get(told.id).ask() }), AGAIN_MS);
}

/** Returns whether the files of the page come, so that only the stream is kept away. */
async function isServed() {
  try { return (await fetch(`${HOME}/icon.svg`, { cache: "no-store" })).ok; } catch { return false; }
}

/** Why the coordinator takes nothing from a page at this address, as behind a proxy that changes it; else null. */
export let refusal = null;

async function refusalOfPage() {
  try { // a browser names the page only in requests that change something
    const answer = await fetch(`${HOME}/icon.svg`, { method: "POST" });
    return answer.status === 400 ? new Refusal((await answer.json()).error) : null;
  } catch { return null; }
}

let hiding = 0;
document.addEventListener("visibilitychange", () => {
  clearTimeout(hiding);
  if (document.hidden) hiding = setTimeout(() => carrier?.close(), carrier?.isScarce ? 0 : HIDDEN_MS);
  else if (state !== "signed-out") connect();
});

/**
 * Watches a topic until the returned function is called; `hear` gets each message about it. `ask` returns what is
 * asked for, and is called again after each break.
 */
export function watch(ask, hear) {
  const id = ++last;
  watched.set(id, { ask, hear });
  carrier?.tell({ id, ...ask() });
  return () => { watched.delete(id); carrier?.tell({ id, end: true }); };
}

/** Returns whether there is news: starting, open, lost (no coordinator), gone (no server of this page), refused (by a proxy) or signed-out. */
export function useLink() {
  const [link, setLink] = useState(state);
  useEffect(() => { followers.add(setLink); setLink(state); return () => followers.delete(setLink); }, []);
  return link;
}

/** Returns whether what the page shows is current. */
export const useIsLive = () => useLink() === "open";

const kept = new Map(); // by topic and reference, the oldest first

/** Returns whether any topic was heard since the page was loaded. */
export const hasRows = () => kept.size > 0;

/**
 * Returns the rows of a topic by what names them, as they change; `rows` is null until they are there, and without a topic.
 * While there is no news they are those that any page got last.
 * @returns {{ rows: Map<string, any> | null, failure: Refused | null }}
 */
export function useTopic(topic, ref = "") {
  const [seen, setSeen] = useState({ rows: null, failure: null });
  const link = useLink();
  const name = `${topic}/${ref}`;
  useEffect(() => {
    if (!topic) return undefined;
    const key = KEYS[topic];
    let rows = new Map();
    return watch(() => (ref ? { topic, ref } : { topic }), (told) => {
      if (told.error) return setSeen({ rows: null, failure: new Refusal(told.error.error), ref });
      if (told.snapshot) rows = new Map();
      for (const row of told.snapshot || told.changes || []) rows.set(String(row[key]), row);
      for (const gone of told.gone || []) rows.delete(gone);
      kept.delete(name);
      kept.set(name, rows);
      if (kept.size > MOST_KEPT) kept.delete([...kept.keys()][0]);
      setSeen({ rows, failure: null, ref });
    });
  }, [topic, ref]);
  if (seen.ref === ref) return seen;
  return { rows: (link !== "open" && kept.get(name)) || null, failure: null };
}
