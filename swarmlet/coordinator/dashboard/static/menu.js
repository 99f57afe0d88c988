// @ts-check
// The side bar, which is a top bar on a phone.
import { html, useState } from "./vendor/preact.js";
import { isRelayed, signOut, hasSession, useIsLive } from "./wire.js";
import { Icon } from "./icon.js";

/** The first word of each page's address, its title and its icon. */
export const MENU = [
  ["", "Overview", "layout-dashboard"], ["apps", "Apps", "boxes"], ["nodes", "Nodes", "server"], ["storage", "Storage", "hard-drive"],
  ["events", "Events", "activity"], ["people", "Users", "users"], ["coordinators", "Cluster", "network"],
];
// The number of entries that fit on a phone.
const ON_PHONE = 3;
/** @type {Record<string, string>} */
const ROLES = { admin: "Administrator", operator: "Operator", viewer: "Viewer" };

/** @param {{ current: string, shows: (page: string) => boolean, me: Me | null, cluster?: Cluster }} props */
export function SideBar({ current, shows, me, cluster }) {
  const [isOpen, setOpen] = useState(false);
  const isLive = useIsLive();
  const entries = MENU.filter(([page]) => shows(page));
  /** @param {string[]} entry */
  const link = ([page, title, icon]) => html`<a key=${page} href="#/${page}" aria-current=${page === current ? "page" : undefined}
    onClick=${() => setOpen(false)}><${Icon} name=${icon} />${title}</a>`;
  const maySignOut = me && !isRelayed() && hasSession();
  return html`<header>
    <a class="brand" href="#/"><img src="icon.svg" alt="" width="28" height="28" /> <span>${cluster?.name || "StratoSwarm"}</span></a>
    <nav aria-label="StratoSwarm">${entries.slice(0, ON_PHONE).map(link)}
      ${(entries.length > ON_PHONE || maySignOut) && html`<button type="button" class="unfold" aria-expanded=${isOpen}
          onClick=${() => setOpen(!isOpen)}>More</button>
        <div class="more ${isOpen ? "" : "folded"}">${entries.slice(ON_PHONE).map(link)}
          ${maySignOut && html`<button type="button" onClick=${signOut}><${Icon} name="log-out" />Sign out</button>`}</div>`}</nav>
    <div class="account">${me?.name && html`<${User} me=${me} />`}
      ${cluster && html`<p class="status"><span class=${isLive ? "good" : "warn"}><${Icon} name=${isLive ? "circle-dot" : "circle-question-mark"} />${" "}
        ${isLive ? "Connected" : "Offline"}</span><span class="quiet">Swarmlet ${cluster.version}</span></p>`}</div>
  </header>`;
}

/** @param {{ me: Me }} props */
const User = ({ me }) => html`<div class="user"><span class="badge good" aria-hidden="true">${[...me.name][0].toUpperCase()}</span>
  <div><p class="clipped" title=${me.name}><strong>${me.name}</strong></p>
    <p class="quiet">${ROLES[me.role] || me.role}${me.scope && ` on ${me.scope}`}</p></div></div>`;
