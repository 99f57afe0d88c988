// The output of all replicas together, as it comes.
import { Component, html, useEffect, useLayoutEffect, useRef, useState } from "./vendor/preact.js";
import { askText, Refusal, watch } from "./wire.js";
import { Failure } from "./parts.js";

const KEPT = 5000; // lines that the page remembers
const SHOWN = 1000; // and draws
const HUES = 8;
const NEAR_END_PX = 40;
// So far behind the newest line another replica's may be that was not told yet.
const BACK_MS = 10000;
// What programs write to colour a terminal or to move its cursor.
const CODES = /\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?)/g;

/**
 * Knows which lines were told, so that those that come again after a break can be left out. The lines of one replica
 * come in the order of their times.
 */
class Told {
  #last = new Map(); // by replica: the time of its newest line, and how many lines had that time
  #again = new Map(); // by replica: how many lines of that time may still come again

  /** Returns what to ask for to go on, and expects lines to come again. */
  goOn() {
    for (const [replica, { count }] of this.#last) this.#again.set(replica, count);
    const newest = Math.max(...[...this.#last.values()].map(({ at }) => at), 0);
    return newest ? { since: newest - BACK_MS } : {};
  }

  isNew([replica, at]) {
    const last = this.#last.get(replica) || { at: 0, count: 0 };
    const left = this.#again.get(replica);
    if (left !== undefined) {
      if (at < last.at) return false;
      if (at === last.at && left) return !this.#again.set(replica, left - 1);
      this.#again.delete(replica);
    }
    this.#last.set(replica, { at, count: at === last.at ? last.count + 1 : 1 });
    return true;
  }
}

/** Returns the lines of a workload, or of one of its replicas, and why there are none. */
function useLines(id, replica) {
  const [lines, setLines] = useState([]);
  const [failure, setFailure] = useState(null);
  useEffect(() => {
    const told = new Told();
    let kept = [];
    let count = 0;
    let drawing = 0;
    setLines([]);
    const ask = () => ({ topic: "logs", ref: id, ...(replica === "" ? {} : { replica: Number(replica) }), ...told.goOn() });
    const stop = watch(ask, (news) => {
      setFailure(news.error ? new Refusal(news.error.error) : null);
      const fresh = (news.lines || []).filter((line) => told.isNew(line));
      kept = [...kept, ...fresh.map(([from, at, kind, text]) => ({ key: ++count, from, at, kind, text: text.replace(CODES, "") }))];
      kept = kept.slice(-KEPT);
      // One drawing a frame, however many messages come.
      if (fresh.length) drawing ||= requestAnimationFrame(() => { drawing = 0; setLines(kept); });
    });
    return () => { cancelAnimationFrame(drawing); stop(); };
  }, [id, replica]);
  return [lines, failure];
}

/** With `devices`, the lines begin with the device of their replica in place of its number. */
export function Logs({ id, name, replicas, devices }) {
  const [which, setWhich] = useState("");
  const [lines, failure] = useLines(id, which);
  const [held, setHeld] = useState(null); // what is shown while it is paused
  const [asked, setAsked] = useState("");
  const place = useRef(null);
  const isAtEnd = useRef(true);
  const all = held || lines;
  const wanted = asked.toLowerCase();
  const shown = (wanted ? all.filter((line) => line.text.toLowerCase().includes(wanted)) : all).slice(-SHOWN);
  // New lines push the others up, unless somebody went up to read.
  useLayoutEffect(() => { if (isAtEnd.current) place.current.scrollTop = place.current.scrollHeight; }, [lines, held, asked]);
  const scrolled = ({ currentTarget: box }) => { isAtEnd.current = box.scrollHeight - box.scrollTop - box.clientHeight < NEAR_END_PX; };
  return html`<form class="tools" onSubmit=${(event) => event.preventDefault()}>
      <input type="search" class="find" aria-label="Find" placeholder="Find" value=${asked} onInput=${(event) => setAsked(event.target.value)} />
      ${replicas > 1 && html`<label>Replica <input type="number" min="0" placeholder="all" value=${which}
        onChange=${(event) => setWhich(event.target.value)} /></label>`}
      <button type="button" aria-pressed=${held !== null} onClick=${() => setHeld(held ? null : lines)}>Pause</button>
      <button type="button" onClick=${() => save(`${name}.log`, all)} disabled=${!all.length}>Save</button></form>
    <${Failure} why=${failure} />
    <div class="logs" ref=${place} onScroll=${scrolled} tabindex="0" role="region" aria-label="Logs">
      ${shown.length === 0 && html`<p class="quiet">${wanted ? "No matching lines" : "No logs yet"}</p>`}
      ${shown.map((line) => html`<${Line} key=${line.key} line=${line} device=${devices && devices.get(line.from)} />`)}
    </div>`;
}

/** The last lines of the version that failed, as `logs --previous` has them. */
export function FailedOutput({ id, version }) {
  const [{ text, failure }, setSeen] = useState({});
  useEffect(() => {
    askText(`/v1/workloads/${id}/logs?previous=true&tail=100`).then((all) => setSeen({ text: all.replace(CODES, "") }), (why) => setSeen({ failure: why }));
  }, []);
  return html`<h2>Logs of version ${version}</h2>
    <div class="logs" tabindex="0" role="region" aria-label="Logs of version ${version}">
      ${text || html`<p class="quiet">${failure?.what ?? (text === undefined ? "Loading ..." : "No logs")}</p>`}</div>`;
}

/** A line never changes: a thousand others may come, and it is not drawn again. */
class Line extends Component {
  shouldComponentUpdate() { return false; }

  render({ line: { from, at, kind, text }, device }) {
    return html`<div class=${kind.toLowerCase() === "e" ? "err" : ""}><span class="from hue${from < 0 ? "" : from % HUES}"
      title=${at ? new Date(at).toLocaleString() : ""}>${device || (from < 0 ? "" : from)}</span><bdi>${text}</bdi></div>`;
  }
}

function save(name, lines) {
  const text = lines.map(({ from, at, text: words }) => `${at ? new Date(at).toISOString() : "-"} ${from < 0 ? "-" : from} ${words}\n`);
  const link = document.createElement("a");
  Object.assign(link, { href: URL.createObjectURL(new Blob(text, { type: "text/plain" })), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
}
