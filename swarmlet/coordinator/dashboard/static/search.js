// The field that finds by several words, and the options of a page that are kept in its address.
import { html, useEffect, useRef } from "./vendor/preact.js";

/** Returns the words of the address behind `#/`, and its options behind `?`. */
export function routeOf(hash) {
  const [, path, query = ""] = /^#?\/?([^?]*)\??(.*)/s.exec(hash);
  const plain = (word) => { try { return decodeURIComponent(word); } catch { return word; } };
  return { path: path.split("/").map(plain), query: Object.fromEntries(new URLSearchParams(query)) };
}

/** Changes options of the address in place, so that Back and a colleague's link show the same; `null` removes one. */
export function setQuery(changes) {
  const pairs = Object.entries({ ...routeOf(location.hash).query, ...changes }).filter(([, value]) => value !== null);
  const query = String(new URLSearchParams(pairs));
  location.replace(`${location.hash.split("?")[0] || "#/"}${query && "?"}${query}`);
}

/** Returns the items whose text has every word of what was asked. */
export function found(items, asked, textOf) {
  const words = (asked || "").toLowerCase().split(/\s+/).filter(Boolean);
  return words.length ? items.filter((item) => {
    const text = textOf(item).toLowerCase();
    return words.every((word) => text.includes(word));
  }) : items;
}

/** The field; the key / leads to it. */
export function Find({ value = "", example }) {
  const field = useRef(null);
  // The address follows the keys a moment later, and must not undo the newest of them.
  useEffect(() => { if (document.activeElement !== field.current) field.current.value = value; }, [value]);
  useEffect(() => {
    const jump = (event) => {
      if (event.key !== "/" || event.target.matches("input, textarea, select")) return;
      event.preventDefault();
      field.current.focus();
    };
    document.addEventListener("keydown", jump);
    return () => document.removeEventListener("keydown", jump);
  }, []);
  return html`<input type="search" class="find" ref=${field} aria-label="Find" placeholder="Find: ${example}" autocapitalize="none"
    onInput=${(event) => setQuery({ find: event.target.value || null })} />`;
}
