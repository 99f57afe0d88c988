// Begins the session, and shows the page that the address names.
import { html, render, useEffect, useErrorBoundary, useRef, useState } from "./vendor/preact.js";
import { ask, begin, connect, hasCode, hasRows, isRelayed, keepUser, lastUser, refusal, useLink } from "./wire.js";
import { Command, Failure, grantOf, lazy, Loading, Me, useCluster, useMay } from "./parts.js";
import { routeOf } from "./search.js";
import { Apps } from "./apps.js";
import { Home, Nodes } from "./home.js";
import { Events } from "./events.js";
import { MENU, SideBar } from "./menu.js";

const AppPage = lazy(() => import("./app.js"), "AppPage");
const Node = lazy(() => import("./node.js"), "Node");
const Workload = lazy(() => import("./workload.js"), "Workload");
const Workloads = lazy(() => import("./workloads.js"), "Workloads");

/** Pages by the first word of the address behind `#/`; they get the rest of it as `path`, and its options as `query`. */
const PAGES = {
  "": Home, nodes: (route) => html`<${route.path[0] ? Node : Nodes} ...${route} />`,
  apps: (route) => html`<${route.path[0] ? AppPage : Apps} ...${route} />`,
  workloads: (route) => html`<${route.path[0] ? Workload : Workloads} ...${route} />`, run: lazy(() => import("./run.js"), "Run"),
  shell: lazy(() => import("./terminal.js"), "Shell"), events: Events,
  add: lazy(() => import("./add.js"), "Add"), waiting: lazy(() => import("./waiting.js"), "Waiting"),
  storage: lazy(() => import("./storage.js"), "Storage"), people: lazy(() => import("./people.js"), "People"),
  coordinators: lazy(() => import("./coordinators.js"), "Cluster"), recover: lazy(() => import("./recovery.js"), "Recovery"),
};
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
const PARENTS = { workloads: "apps", run: "apps", shell: "apps", add: "nodes", waiting: "nodes", recover: "nodes" };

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

/** Asks who uses the page, and again after each break: whoever loses a role is cut off. */
function useMe(link) {
  const [me, setMe] = useState(null);
  useEffect(() => {
    const take = (found) => { keepUser(found); setMe(found); };
    if (link === "open") ask("GET", "/v1/me").then(take, () => {}); // the banner tells of a lost connection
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

function SignIn() {
  const [isWrong, setWrong] = useState(false);
  const submit = (event) => {
    event.preventDefault();
    const [, link, token] = /(#[ti]=[\w-]+)|(swarm_api_[\w-]+)/.exec(event.target.elements.code.value) || [];
    setWrong(!link && !token);
    if (link || token) location.hash = link || `#t=${token}`;
  };
  return html`<form class="panel steps whole-width" onSubmit=${submit}><p>You are not signed in.</p>
    <label class="whole">Sign-in link or access token <input name="code" type="password" required autocomplete="current-password" /></label>
    <button class="primary">Sign in</button>
    <${Failure} why=${isWrong && { what: "That is not a sign-in link or an access token" }} />
    <p class="quiet">An administrator can create a sign-in link under Users, or with <${Command} text="stratoswarm ui --link --role viewer" /></p></form>`;
}

/** The page is served by `stratoswarm ui` on one's own machine, or by the coordinator for others. */
function SignedOut() {
  const [why, setWhy] = useState(refused);
  const isOutside = !isRelayed();
  useEffect(() => {
    if (isOutside && !why) ask("GET", "/v1/me").catch((failure) => failure.code === UNKNOWN && setWhy(failure));
  }, []);
  if (why) return html`<h1>StratoSwarm</h1><${Failure} why=${why} />`;
  return html`<h1>StratoSwarm</h1>${isOutside
    ? html`<${SignIn} />`
    : html`<p>Your session has expired. Press Enter in the terminal where <code>stratoswarm ui</code> runs, and open the new link.</p>`}`;
}

function Menu({ isSignedOut, ...rest }) {
  const may = useMay();
  const shows = (page) => !isSignedOut && (!NEEDS[page] || may(NEEDS[page])) && !(rest.me?.scope && WHOLE.includes(page));
  return html`<${SideBar} ...${rest} shows=${shows} />`;
}

function App() {
  const { path: [first, ...path], query } = useRoute();
  const content = useRef(null);
  const address = [first, ...(first === "apps" ? path.slice(0, 1) : path)].join("/"); // the tabs of an app share their page
  const before = useRef(address);
  const link = useLink();
  const me = useMe(link);
  const cluster = useCluster();
  const Page = Object.hasOwn(PAGES, first) && PAGES[first];
  const [current, entry] = MENU.find(([name]) => name === (PARENTS[first] ?? first)) || [];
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
    <${Menu} current=${current} me=${me} cluster=${cluster} isSignedOut=${link === "signed-out"} />
    <div role="status">${!refusal && Object.hasOwn(BANNERS, link) && html`<p class="banner">
      ${BANNERS[link]}${hasRows() && " The data shown may be out of date."}</p>`}</div>
    <main id="content" class=${Object.hasOwn(BANNERS, link) ? "stale" : ""} tabindex="-1" ref=${content}>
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

// The second click of a double click would close what the first one has opened.
addEventListener("click", (event) => { if (event.detail > 1 && event.target.closest("button[aria-expanded]")) event.stopPropagation(); }, true);
