// A shell in a replica.
import { html, useContext, useEffect, useRef, useState } from "./vendor/preact.js";
import { openSocket, Refusal, useTopic } from "./wire.js";
import { load } from "./library.js";
import { Failure, Loading, Me, NoExec } from "./parts.js";

// Most bytes of one message to the coordinator.
const PIECE = 4000;
// What a phone's keyboard lacks; an arrow has another form in programs that fill the screen.
const KEYS = { Esc: "\x1b", Tab: "\t" };
const ARROWS = [["←", "Left", "D"], ["↑", "Up", "A"], ["↓", "Down", "B"], ["→", "Right", "C"]];
const THEME = { background: "#0e1312", foreground: "#e6ecea", cursor: "#63cdb9", selectionBackground: "#2f5a52" };
const BROKEN = { what: "The connection to the shell was closed", unchanged: "If a proxy is in front of the dashboard, it must forward WebSockets" };

/**
 * Returns a document for xterm.js, and what removes its styles. It writes styles as text, which the content policy forbids;
 * this document gives them to the browser's object model.
 */
function styledDocument() {
  const sheet = [...document.styleSheets].find((one) => one.href?.endsWith("xterm.css"));
  const removers = [];
  const style = () => {
    let rule = null;
    const remove = () => { if (rule) sheet.deleteRule([...sheet.cssRules].indexOf(rule)); rule = null; };
    removers.push(remove);
    return Object.defineProperty(document.createElement("template"), "textContent", {
      set(text) { remove(); rule = sheet.cssRules[sheet.insertRule(`@media all { ${text} }`, sheet.cssRules.length)]; },
    });
  };
  // The cells of its rows do not come from this document.
  HTMLSpanElement.prototype.setAttribute = function setAttribute(name, value) {
    if (name === "style") this.style.cssText = value;
    else Element.prototype.setAttribute.call(this, name, value);
  };
  const createElement = (name) => (name === "style" ? style() : document.createElement(name));
  const get = (real, key) => (key === "createElement" ? createElement : real[key]?.bind?.(real) ?? real[key]);
  return [new Proxy(document, { get }), () => removers.forEach((remove) => remove())];
}

/** Opens a terminal in `place`, joined with a shell. `typed` may change what is typed; `ended` gets an exit code or a failure. */
function openTerminal(place, path, typed, ended) {
  const [documentOverride, removeStyles] = styledDocument();
  const terminal = new window.Terminal({
    documentOverride, theme: THEME, fontFamily: "ui-monospace, monospace", fontSize: innerWidth < 640 ? 12 : 14, scrollback: 5000,
    minimumContrastRatio: 4.5, linkHandler: { activate() {} }, // a program's link may hide where it leads
  });
  const fit = new window.FitAddon.FitAddon();
  terminal.loadAddon(fit);
  terminal.open(place);
  const socket = openSocket(path);
  const early = [];
  const send = (data) => (socket.readyState === WebSocket.CONNECTING ? early.push(data) : socket.readyState === WebSocket.OPEN && socket.send(data));
  const sendBytes = (bytes) => { for (let at = 0; at < bytes.length; at += PIECE) send(bytes.subarray(at, at + PIECE)); };
  const sendSize = () => send(JSON.stringify({ rows: terminal.rows, columns: terminal.cols }));
  let last = { failure: BROKEN };
  socket.onopen = () => { sendSize(); early.splice(0).forEach(send); };
  socket.onmessage = ({ data }) => {
    if (typeof data !== "string") return terminal.write(new Uint8Array(data), () => send(JSON.stringify({ shown: data.byteLength })));
    const { exit, error } = JSON.parse(data);
    last = error ? { failure: new Refusal(error) } : { exit };
  };
  socket.onclose = () => { terminal.options.disableStdin = true; ended(last); };
  terminal.onData((text) => sendBytes(new TextEncoder().encode(typed(text))));
  terminal.onBinary((text) => sendBytes(Uint8Array.from(text, (letter) => letter.charCodeAt(0))));
  terminal.onResize(sendSize);
  // Tab belongs to the shell, so the keyboard leaves by Shift+Tab.
  terminal.attachCustomKeyEventHandler((event) => !(event.key === "Tab" && event.shiftKey));
  const sizes = new ResizeObserver(() => fit.fit());
  sizes.observe(place);
  terminal.focus();
  return [terminal, () => { socket.onclose = null; socket.close(); sizes.disconnect(); terminal.dispose(); removeStyles(); }];
}

export function Shell({ path: [ref], query }) {
  const me = useContext(Me);
  const { rows, failure } = useTopic("workload", ref);
  const [turn, setTurn] = useState(0);
  const one = [...(rows?.values() || [])][0];
  if (failure) return html`<h1>${ref}</h1><${Failure} why=${failure} />`;
  if (!one || !me) return html`<${Loading} />`;
  const replica = /^\d+$/.test(query.replica) ? Number(query.replica) : null;
  const [place] = one.assignments.filter((each) => each.state === "running" && each.replica === (replica ?? each.replica))
    .sort((a, b) => a.replica - b.replica);
  const path = `/v1/workloads/${one.workload_id}/shell${replica === null ? "" : `?replica=${replica}`}`;
  return html`<h1>Shell in <a href="#/workloads/${one.workload_id}">${one.name}</a>${" "}
      ${place && !one.device && html`<span class="quiet">on ${place.node}</span>`}</h1>
    ${me.exec ? html`<${Screen} key=${`${path} ${turn}`} path=${path} again=${() => setTurn(turn + 1)} />` : html`<${NoExec} />`}`;
}

function Screen({ path, again }) {
  const place = useRef(null);
  const terminal = useRef(null);
  const [end, setEnd] = useState(null);
  const [isCtrl, setCtrl] = useState(false);
  const [isSpoken, setSpoken] = useState(false);
  const ctrl = useRef(false);
  ctrl.current = isCtrl;
  useEffect(() => {
    let close = () => {};
    const typed = (text) => {
      if (!ctrl.current || !/^[@-~ ]$/.test(text)) return text;
      setCtrl(ctrl.current = false);
      return String.fromCharCode(text.charCodeAt(0) & 31);
    };
    Promise.all(["xterm.js", "xterm_fit.js", "xterm.css"].map(load)).then(
      () => { if (close) [terminal.current, close] = openTerminal(place.current, path, typed, setEnd); },
      () => setEnd({ failure: { what: "The terminal failed to load" } }));
    return () => { close(); close = null; };
  }, []);
  const press = (act) => () => { if (terminal.current) { act(terminal.current); terminal.current.focus(); } };
  const arrow = (letter) => press((it) => it.input(`\x1b${it.modes.applicationCursorKeysMode ? "O" : "["}${letter}`));
  return html`${end ? html`<${Failure} why=${end.failure} /><div class="tools filters">
        ${!end.failure && html`<span role="status">The shell has exited${end.exit ? ` with code ${end.exit}` : ""}.</span>`}
        <button type="button" class="primary" onClick=${again}>Open a new shell</button></div>`
    : html`<div class="tools filters keys">
        ${Object.entries(KEYS).map(([name, text]) => html`<button type="button" onClick=${press((it) => it.input(text))}>${name}</button>`)}
        <button type="button" aria-pressed=${isCtrl} onClick=${press(() => setCtrl(!isCtrl))}>Ctrl</button>
        ${ARROWS.map(([sign, name, letter]) => html`<button type="button" aria-label=${name} onClick=${arrow(letter)}>${sign}</button>`)}</div>`}
    <div class="screen" key="screen"><div ref=${place}></div></div>
    <p class="heading quiet"><span>Shift+Tab leaves the terminal. The shell ends when you leave this page.</span>
      <label><input type="checkbox" checked=${isSpoken}
        onChange=${press((it) => setSpoken(it.options.screenReaderMode = !isSpoken))} /> Screen reader mode</label></p>`;
}
