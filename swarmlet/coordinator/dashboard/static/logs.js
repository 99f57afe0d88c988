// The output of all replicas together, as it comes.
import { Component, html, useEffect, useLayoutEffect, useRef, useState } from "./vendor/preact.js";
import { askText, Refusal, watch } from "./wire.js";
import { Failure, saveAs, useTask } from "./parts.js";
import { Icon } from "./icon.js";
import { setQuery } from "./search.js";

const KEPT = 5000; // lines that the page remembers
const SHOWN = 1000; // and draws
const LAST = 100; // of a version, until the user asks for more
const HUES = 8;
const MOST_SOURCES = 32; // a page may watch 48 topics
const CLOCK = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" });
const NEAR_END_PX = 40;
// So far behind the newest line another replica's may be that was not told yet.
const BACK_MS = 10000;
// What programs write to colour a terminal or to move its cursor.
const CODES = /\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?)/g;
// The usual ways in which programs mark an error or a warning near the start of a line.
const SEVERITIES = {
  severe: /\b(?:ERROR|FATAL|PANIC|CRITICAL)\b|\[(?:error|crit|alert|emerg)\]|\blevel"?[=:]"?(?:error|fatal)\b|^(?:[\w.]*(?:Error|Exception)|error|fatal|panic):/,
  warned: /\bWARN(?:ING)?\b|\[warn(?:ing)?\]|\blevel"?[=:]"?warn|^[Ww]arning:/,
};
const severityOf = (text) => Object.keys(SEVERITIES).find((name) => SEVERITIES[name].test(text.slice(0, 120)));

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

/** Returns the lines of some workloads, or of one replica of each, in the order of their times, and why some are missing. */
function useLines(sources, replica) {
  const [lines, setLines] = useState([]);
  const [failures, setFailures] = useState({});
  useEffect(() => {
    let kept = [];
    let count = 0;
    let drawing = 0;
    setLines([]);
    setFailures({});
    const stops = sources.map(({ id }) => {
      const told = new Told();
      const ask = () => ({ topic: "logs", ref: id, ...(replica === "" ? {} : { replica: Number(replica) }), ...told.goOn() });
      return watch(ask, (news) => {
        setFailures((before) => (news.error || before[id] ? { ...before, [id]: news.error && new Refusal(news.error.error) } : before));
        const fresh = (news.lines || []).filter((line) => told.isNew(line));
        kept = [...kept, ...fresh.map(([from, at, kind, text]) => ({ key: ++count, id, from, at, kind, text: text.replace(CODES, "") }))];
        kept = (sources.length > 1 ? kept.sort((a, b) => a.at - b.at) : kept).slice(-KEPT);
        // One drawing a frame, however many messages come.
        if (fresh.length) drawing ||= requestAnimationFrame(() => { drawing = 0; setLines(kept); });
      });
    });
    return () => { cancelAnimationFrame(drawing); stops.forEach((stop) => stop()); };
  }, [sources.map(({ id }) => id).join(), replica]);
  return [lines, Object.values(failures).find(Boolean)];
}

/**
 * Each source is a workload with its `id` and `replicas`. Its lines begin with its `name` if it has one, and with `nodes`
 * with the node of their replica. `chosen` is the name of the only source to show.
 */
export function Logs({ name, sources: every, chosen = "", isTall }) {
  const sources = every.filter((one) => !chosen || one.name === chosen).slice(0, MOST_SOURCES);
  const [which, setWhich] = useState("");
  const hasReplicas = sources.length === 1 && sources[0].replicas > 1;
  const [lines, failure] = useLines(sources, hasReplicas ? which : "");
  const [held, setHeld] = useState(null); // what is shown while it is paused
  const [asked, setAsked] = useState("");
  const place = useRef(null);
  const isAtEnd = useRef(true);
  const all = held || lines;
  const wanted = asked.toLowerCase();
  const shown = (wanted ? all.filter((line) => line.text.toLowerCase().includes(wanted)) : all).slice(-SHOWN);
  const places = new Map(every.map(({ id }, at) => [id, at]));
  const width = Math.max(...sources.map((one) => (one.name?.length ?? -2) + (one.replicas > 1 ? 2 : 0)));
  const senderOf = ({ id, from }) => {
    const { name: service, replicas, nodes } = every[places.get(id)] || {};
    const replica = (nodes && nodes.get(from)) || (from < 0 ? "" : String(from));
    return service ? `${service}${replicas > 1 && replica ? `.${replica}` : ""}` : replica;
  };
  // New lines push the others up, unless somebody went up to read.
  useLayoutEffect(() => { if (isAtEnd.current) place.current.scrollTop = place.current.scrollHeight; }, [lines, held, asked]);
  const scrolled = ({ currentTarget: box }) => { isAtEnd.current = box.scrollHeight - box.scrollTop - box.clientHeight < NEAR_END_PX; };
  const save = () => saveAs(`${name}.log`, new Blob(
    all.map((line) => `${line.at ? new Date(line.at).toISOString() : "-"} ${senderOf(line) || "-"} ${line.text}\n`), { type: "text/plain" }));
  return html`<form class="tools" onSubmit=${(event) => event.preventDefault()}>
      <input type="search" class="find" aria-label="Find" placeholder="Find" value=${asked} onInput=${(event) => setAsked(event.target.value)} />
      ${every.length > 1 && html`<select aria-label="Service" value=${chosen} onChange=${(event) => { setHeld(null); setQuery({ service: event.target.value || null }); }}>
        <option value="">${every.length > MOST_SOURCES ? `The first ${MOST_SOURCES} services` : "All services"}</option>
        ${every.map((one) => html`<option key=${one.id} value=${one.name}>${one.name}</option>`)}</select>`}
      ${hasReplicas && html`<label>Replica <input type="number" min="0" placeholder="all" value=${which}
        onChange=${(event) => setWhich(event.target.value)} /></label>`}
      <button type="button" aria-pressed=${held !== null} onClick=${() => setHeld(held ? null : lines)}><${Icon} name="circle-pause" />Pause</button>
      <button type="button" onClick=${save} disabled=${!all.length}><${Icon} name="download" />Save</button></form>
    <${Failure} why=${failure} />
    <div class="logs ${isTall ? "tall" : ""}" ref=${place} onScroll=${scrolled} tabindex="0" role="region" aria-label="Logs">
      ${shown.length === 0 && html`<p class="quiet">${wanted ? "No matching lines" : "No logs yet"}</p>`}
      ${shown.map((line) => html`<${Line} key=${line.key} line=${line} sender=${senderOf(line).padEnd(width)} hasTime=${isTall}
        hue=${every.length > 1 ? places.get(line.id) : line.from} />`)}
    </div>`;
}

/** The logs of the version that failed, as `logs --previous` has them; with `isCurrent`, those of the deployed version, or of its `replica`. */
export function VersionLogs({ id, version, isCurrent, replica }) {
  const [{ text, failure }, setSeen] = useState({});
  const [isFull, setFull] = useState(false);
  const download = useTask();
  const place = useRef(null);
  const path = `/v1/workloads/${id}/logs?previous=${!isCurrent}${replica === undefined ? "" : `&replica=${replica}`}`;
  useEffect(() => {
    let isHere = true;
    askText(`${path}&tail=${isFull ? KEPT : LAST}`).then(
      (all) => isHere && setSeen({ text: all.replace(CODES, "") }), (why) => isHere && setSeen({ failure: why }));
    return () => { isHere = false; };
  }, [path, isFull]);
  useLayoutEffect(() => { place.current.scrollTop = isFull ? 0 : place.current.scrollHeight; }, [text, isFull]);
  const lines = text?.match(/[^\n]*\n|[^\n]+/g)?.map((line) => html`<span class=${severityOf(line)}>${line}</span>`);
  const save = () => download.run("Downloading ...", async () => saveAs(`version-${version}.log`, new Blob([await askText(path)], { type: "text/plain" })));
  return html`<div class="heading log-head"><h3>Logs of version ${version}${text?.split("\n").length > KEPT && `, last ${KEPT} lines`}</h3>
      <div class="tools"><button type="button" aria-pressed=${isFull} onClick=${() => setFull(!isFull)}>Full log</button>
        <button type="button" disabled=${!text} onClick=${save}><${Icon} name="download" />Download</button></div></div>
    <div class="logs ${isFull ? "full" : ""}" ref=${place} tabindex="0" role="log" aria-label="Logs of version ${version}">
      ${lines || html`<p class="quiet">${failure?.what ?? (text === undefined ? "Loading ..." : "No logs")}</p>`}</div>
    <${Failure} why=${download.failure} />`;
}

/** A line never changes: a thousand others may come, and it is not drawn again. */
class Line extends Component {
  shouldComponentUpdate() { return false; }

  render({ line: { at, kind, text }, sender, hue, hasTime }) {
    return html`<div class=${kind.toLowerCase() === "e" ? "err" : ""}>${hasTime && at > 0 && html`<time>${CLOCK.format(at)}</time>`}
      <span class="from hue${hue < 0 ? "" : hue % HUES}" title=${at ? new Date(at).toLocaleString() : ""}>${sender}</span><bdi class=${severityOf(text)}>${text}</bdi></div>`;
  }
}
