// Begins the session, and shows the page that the address names.
import { html, render, useEffect, useErrorBoundary, useRef, useState } from "./vendor/preact.js";
import { ask, begin, connect, hasCode, hasRows, isRelayed, keepUser, lastUser, refusal, useLink } from "./wire.js";
import { Command, Failure, grantOf, lazy, Loading, Me, useCluster, useMay } from "./parts.js";
import { routeOf } from "./search.js";
import { Fleet } from "./fleet.js";
import { Node } from "./node.js";
import { Workloads } from "./workloads.js";
import { Workload } from "./workload.js";
import { Events } from "./events.js";

/** Pages by the first word of the address behind `#/`; they get the rest of it as `path`, and its options as `query`. */
const PAGES = {
  "": Fleet, nodes: (route) => html`<${route.path[0] ? Node : Fleet} ...${route} />`,
  workloads: (route) => html`<${route.path[0] ? Workload : Workloads} ...${route} />`, run: lazy(() => import("./run.js"), "Run"),
  shell: lazy(() => import("./terminal.js"), "Shell"), events: Events,
  add: lazy(() => import("./add.js"), "Add"), waiting: lazy(() => import("./waiting.js"), "Waiting"),
  storage: lazy(() => import("./storage.js"), "Storage"), people: lazy(() => import("./people.js"), "People"),
  coordinators: lazy(() => import("./coordinators.js"), "Cluster"), recover: lazy(() => import("./recovery.js"), "Recovery"),
};
const MENU = [
  ["", "Fleet"], ["workloads", "Apps"], ["events", "Events"], ["storage", "Storage"], ["add", "Add a device"], ["people", "Users"],
  ["coordinators", "Cluster"],
];
// So many entries of the menu have room on a phone.
const ON_PHONE = 3;
const BANNERS = {
  lost: "No connection to the coordinator; trying again ...",
  gone: "The dashboard's server is not responding. If  stratoswarm ui  has exited, run it again.",
  refused: "Live updates do not reach the dashboard. A proxy must forward WebSockets, or stream responses without buffering.",
};
// The role that a page is of no use without; any other is for everybody.
const NEEDS = { run: "operator", shell: "operator", add: "admin", people: "admin", recover: "admin" };
// What people are refused who may use the nodes with one label.
const WHOLE = ["events", "storage", "coordinators"];
// The entry of the menu that a page without one belongs to.
const PARENTS = { nodes: "", run: "workloads", shell: "workloads", waiting: "add", recover: "" };

function useRoute() {
  const [route, setRoute] = useState(() => routeOf(location.hash));
  useEffect(() => {
    const change = () => {
      if (hasCode(location.hash)) return location.reload(); // a new session
      setRoute(routeOf(location.hash));
    };
    window.addEventListener("hashchange", change);
    return () => window.removeEventListener("hashchange", change);
  }, []);
  return route;
}

/** A fault in one page leaves the menu and all other pages as they are. */
function Shown({ page: Page, ...route }) {
  const [fault] = useErrorBoundary((why) => console.error(why));
  const what = "This page hit an error. Reload it; the other pages still work.";
  return fault ? html`<${Failure} why=${{ what, unchanged: String(fault) }} />` : html`<${Page} ...${route} />`;
}

// A coordinator of an earlier version does not say who asks. It refuses what is not allowed, as each does.
const SOMEBODY = { name: "", role: "admin", exec: true };

/** Asks who uses the page, and again after each break: whoever loses a role is cut off. */
function useMe(link) {
  const [me, setMe] = useState(null);
  useEffect(() => {
    const take = (found) => { keepUser(found); setMe(found); };
    if (link === "open") ask("GET", "/v1/me").then(take, (why) => why.code === "SWL-608" && take(SOMEBODY));
  }, [link]);
  return me || (Object.hasOwn(BANNERS, link) ? lastUser() : null);
}

/** Stands in place of a page that would be refused. */
const Closed = ({ me, needs }) => html`<h1>This page needs the role ${needs}</h1>
  <p>You are ${me.name} and have the role ${me.role}. An administrator can change that:${" "}
    <${Command} text=${grantOf(me, needs)} /></p>`;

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
  const isOutside = !isRelayed();
  useEffect(() => {
    if (isOutside && !why) ask("GET", "/v1/me").catch((failure) => failure.code === UNKNOWN && setWhy(failure));
  }, []);
  if (why) return html`<h1>StratoSwarm</h1><${Failure} why=${why} />`;
  return html`<h1>StratoSwarm</h1>${isOutside
    ? html`<p>You are not signed in. An administrator can create a sign-in link for this browser:${" "}
      <${Command} text="stratoswarm ui --link --role viewer" /></p>`
    : html`<p>Your session has expired. Press Enter in the terminal where <code>stratoswarm ui</code> runs, and open the new link.</p>`}`;
}

function Menu({ entry, me }) {
  const may = useMay();
  const [isWhole, setWhole] = useState(false);
  const entries = MENU.filter(([name]) => (!NEEDS[name] || may(NEEDS[name])) && !(me?.scope && WHOLE.includes(name)));
  const link = ([name, title]) => html`<a key=${name} href="#/${name}" aria-current=${title === entry ? "page" : undefined}
    onClick=${() => setWhole(false)}>${title}</a>`;
  return html`<nav aria-label="StratoSwarm">${entries.slice(0, ON_PHONE).map(link)}
    ${entries.length > ON_PHONE && html`<button type="button" class="unfold" aria-expanded=${isWhole} onClick=${() => setWhole(!isWhole)}>
        More</button>
      <div class="more ${isWhole ? "" : "folded"}">${entries.slice(ON_PHONE).map(link)}</div>`}</nav>`;
}

function App() {
  const { path: [first, ...path], query } = useRoute();
  const content = useRef(null);
  const address = [first, ...path].join("/");
  const before = useRef(address);
  const link = useLink();
  const me = useMe(link);
  const cluster = useCluster();
  const Page = Object.hasOwn(PAGES, first) && PAGES[first];
  const [, entry] = MENU.find(([name]) => name === (PARENTS[first] ?? first)) || [];
  useEffect(() => {
    const title = [path[0], entry, cluster?.name || "StratoSwarm"];
    document.title = title.filter(Boolean).join(" · ");
  }, [address, cluster?.name]);
  // Whoever follows a link by keyboard or by ear begins where the new page begins.
  useEffect(() => {
    if (before.current !== address) {
      content.current.focus({ preventScroll: true });
      window.scrollTo(0, 0);
    }
    before.current = address;
  }, [address]);
  return html`<${Me.Provider} value=${me}>
    <a class="skip" href="#content" onClick=${(event) => { event.preventDefault(); content.current.focus(); }}>
      Skip to the content</a>
    <header><a class="brand" href="#/"><img src="icon.svg" alt="" width="24" height="24" /> <span>${cluster?.name || "StratoSwarm"}</span></a>
      <${Menu} entry=${entry} me=${me} />
    </header>
    <div role="status">${!refusal && Object.hasOwn(BANNERS, link) && html`<p class="banner">
      ${BANNERS[link]}${hasRows() && " The data shown may be out of date."}</p>`}</div>
    <main id="content" tabindex="-1" ref=${content}>
      ${link === "signed-out" ? html`<${SignedOut} />`
    : refusal ? html`<h1>StratoSwarm</h1><${Failure} why=${refusal} />`
    : Page ? html`<${Guarded} key=${address} me=${me} needs=${NEEDS[first]} page=${Page} path=${path} query=${query} />`
    : html`<h1>Page not found</h1>`}
    </main><//>`;
}

const refused = await begin();
connect();
document.getElementById("unloaded").remove();
render(html`<${App} />`, document.body);
