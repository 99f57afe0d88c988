// Begins the session, and shows the page that the address names.
import { html, render, useEffect, useErrorBoundary, useRef, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { ask, begin, connect, hasCode, refusal, useLink, useTopic } from "./wire.js";
import { Command, Failure, Loading, Me, useMay } from "./parts.js";
import { line } from "./shell.js";
import { Fleet } from "./fleet.js";
import { Node } from "./node.js";
import { Workloads } from "./workloads.js";
import { Workload } from "./workload.js";
import { Run } from "./run.js";
import { Events } from "./events.js";
import { Add } from "./add.js";
import { Waiting } from "./waiting.js";
import { People } from "./people.js";
import { Coordinators } from "./coordinators.js";

/** Pages by the first word of the address behind `#/`; the rest of it is given to them as `path`. */
const PAGES = {
  "": Fleet, nodes: ({ path }) => html`<${path[0] ? Node : Fleet} path=${path} />`,
  workloads: ({ path }) => html`<${path[0] ? Workload : Workloads} path=${path} />`, run: Run, events: Events, add: Add, waiting: Waiting,
  people: People, coordinators: Coordinators,
};
const MENU = [["", "fleet"], ["workloads", "workloads"], ["events", "events"], ["add", "add"], ["people", "people"], ["coordinators", "coordinators"]];
// The role that a page is of no use without; any other is for everybody.
const NEEDS = { run: "operator", add: "admin", people: "admin" };
// What people are refused who may use the nodes with one label.
const WHOLE = ["events", "coordinators"];
// The entry of the menu that a page without one belongs to.
const PARENTS = { nodes: "", run: "workloads", waiting: "add" };

function plain(word) {
  try { return decodeURIComponent(word); } catch { return word; }
}

function useRoute() {
  const read = () => location.hash.replace(/^#\/?/, "").split("/").map(plain);
  const [route, setRoute] = useState(read);
  useEffect(() => {
    const change = () => {
      if (hasCode(location.hash)) return location.reload(); // a new session
      setRoute(read());
      window.scrollTo(0, 0);
    };
    window.addEventListener("hashchange", change);
    return () => window.removeEventListener("hashchange", change);
  }, []);
  return route;
}

/** A fault in one page leaves the menu and all other pages as they are. */
function Shown({ page: Page, path }) {
  const [fault] = useErrorBoundary((why) => console.error(why));
  return fault ? html`<${Failure} why=${{ what: say("fault"), unchanged: String(fault) }} />` : html`<${Page} path=${path} />`;
}

// A coordinator of an earlier version does not say who asks. It refuses what is not allowed, as each does.
const SOMEBODY = { name: "", role: "admin", exec: true };

/** Asks who uses the page, and again after each break: whoever loses a role is cut off. */
function useMe(link) {
  const [me, setMe] = useState(null);
  useEffect(() => {
    if (link === "open") ask("GET", "/v1/me").then(setMe, (why) => why.code === "SWL-608" && setMe(SOMEBODY));
  }, [link]);
  return me;
}

/** Stands in place of a page that would be refused. */
const Closed = ({ me, needs }) => html`<h1>${say("closed", { role: needs })}</h1>
  <p>${say("youAre", me)} <${Command} text=${line(["stratoswarm", "users", "grant", me.name, needs, ...kept(me, needs)])} /></p>`;

/** Returns the options with which somebody who gets a role keeps the rest; an administrator is one of the whole cluster. */
const kept = ({ exec, scope }, role) => [exec && ["--exec"], scope && ["--on", role === "admin" ? "all" : scope]].filter(Boolean).flat();

/** Shows a page to whoever may use it. */
function Guarded({ me, needs, ...rest }) {
  const may = useMay();
  if (!needs || may(needs)) return html`<${Shown} ...${rest} />`;
  return me ? html`<${Closed} me=${me} needs=${needs} />` : html`<${Loading} />`;
}

// What the coordinator says to somebody whom a proxy has signed in and whom it does not know.
const UNKNOWN = "SWL-714";

/** The page is served by `stratoswarm ui` on one's own machine, or by the coordinator for others. */
function SignedOut() {
  const [why, setWhy] = useState(refused);
  const isOutside = location.protocol === "https:";
  useEffect(() => {
    if (isOutside && !why) ask("GET", "/v1/me").catch((failure) => failure.code === UNKNOWN && setWhy(failure));
  }, []);
  if (why) return html`<h1>StratoSwarm</h1><${Failure} why=${why} />`;
  return html`<h1>StratoSwarm</h1>${isOutside
    ? html`<p>${say("needsToken")} <${Command} text="stratoswarm ui --link --role viewer" /></p>` : html`<p>${say("signedOut")}</p>`}`;
}

function Menu({ entry, me }) {
  const may = useMay();
  const isOpen = ([name]) => (!NEEDS[name] || may(NEEDS[name])) && !(me?.scope && WHOLE.includes(name));
  return html`<nav aria-label="StratoSwarm">${MENU.filter(isOpen).map(([name, key]) => html`
    <a key=${name} href="#/${name}" aria-current=${key === entry ? "page" : undefined}>${say(key)}</a>`)}</nav>`;
}

function App() {
  const [first, ...path] = useRoute();
  const content = useRef(null);
  const address = [first, ...path].join("/");
  const before = useRef(address);
  const link = useLink();
  const me = useMe(link);
  const cluster = [...(useTopic("cluster").rows?.values() || [])][0];
  const Page = PAGES[first];
  const [, entry] = MENU.find(([name]) => name === (PARENTS[first] ?? first)) || [];
  useEffect(() => {
    const title = [path[0], entry && say(entry), cluster?.name || "StratoSwarm"];
    document.title = title.filter(Boolean).join(" · ");
  }, [address, cluster?.name]);
  // Whoever follows a link by keyboard or by ear begins where the new page begins.
  useEffect(() => {
    if (before.current !== address) content.current.focus({ preventScroll: true });
    before.current = address;
  }, [address]);
  return html`<${Me.Provider} value=${me}>
    <a class="skip" href="#content" onClick=${(event) => { event.preventDefault(); content.current.focus(); }}>
      ${say("skip")}</a>
    <header><a class="brand" href="#/"><img src="icon.svg" alt="" width="24" height="24" /> ${cluster?.name || "StratoSwarm"}</a>
      <${Menu} entry=${entry} me=${me} />
    </header>
    <div role="status">${!refusal && ["lost", "gone", "refused"].includes(link) && html`<p class="banner">${say(link)}</p>`}</div>
    <main id="content" tabindex="-1" ref=${content}>
      ${link === "signed-out" ? html`<${SignedOut} />`
    : refusal ? html`<h1>StratoSwarm</h1><${Failure} why=${refusal} />`
    : Page ? html`<${Guarded} key=${address} me=${me} needs=${NEEDS[first]} page=${Page} path=${path} />` : html`<h1>${say("notFound")}</h1>`}
    </main><//>`;
}

const refused = await begin();
connect();
document.getElementById("unloaded").remove();
render(html`<${App} />`, document.body);
