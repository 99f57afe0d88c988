// @ts-check
// An editor for YAML that shows errors on their lines. CodeMirror is loaded when the editor is opened.
import { html, useEffect, useLayoutEffect, useRef, useState } from "./vendor/preact.js";
import { load } from "./library.js";

/** @param {any} editor @param {Fault[]} faults @returns {() => void} What removes the marks again. */
function mark(editor, faults) {
  const removers = faults.map(({ line, path, text }) => {
    const at = Math.min(Math.max(line, 1), editor.lineCount()) - 1;
    const note = Object.assign(document.createElement("div"), { className: "line-note", textContent: path ? `${path}: ${text}` : text });
    const [handle, widget] = [editor.addLineClass(at, "wrap", "has-error"), editor.addLineWidget(at, note, { noHScroll: true })];
    return () => { editor.removeLineClass(handle, "wrap", "has-error"); widget.clear(); };
  });
  return () => removers.forEach((remove) => remove());
}

/** Tab indents, unless it follows Escape: then it leaves the editor. @param {any} editor */
function bindKeys(editor) {
  let isLeaving = false;
  editor.on("keydown", (/** @type {any} */ _, /** @type {KeyboardEvent & { codemirrorIgnore?: boolean }} */ event) => {
    if (event.key === "Tab" && (isLeaving || editor.isReadOnly())) event.codemirrorIgnore = true;
    if (event.key !== "Shift") isLeaving = event.key === "Escape";
  });
  editor.setOption("extraKeys", { Tab: () => editor.execCommand(editor.somethingSelected() ? "indentMore" : "insertSoftTab"), "Shift-Tab": "indentLess" });
}

/**
 * `control` gets a function that selects a line. If CodeMirror fails to load, this is a plain text area.
 * @param {{ label: string, text: string, faults?: Fault[], isReadOnly?: boolean, onChange: (text: string) => void,
 *   control?: { current: ((line: number) => void) | null } }} props
 */
export function Editor({ label, text, faults, isReadOnly, onChange, control }) {
  const place = useRef(/** @type {HTMLElement | null} */ (null));
  const [editor, setEditor] = useState(/** @type {any} */ (null));
  const [hasFailed, setFailed] = useState(false);
  const changed = useRef(onChange);
  changed.current = onChange;
  useEffect(() => {
    let isHere = true;
    const open = () => {
      if (!isHere) return;
      const made = /** @type {any} */ (globalThis).CodeMirror(place.current, {
        mode: "yaml", theme: "swarm", lineNumbers: true, tabSize: 2, indentUnit: 2, screenReaderLabel: label, dragDrop: false, lineWrapping: true,
      });
      made.on("change", (/** @type {any} */ _, /** @type {{ origin: string }} */ change) => change.origin !== "outside" && changed.current(made.getValue()));
      made.getScrollerElement().tabIndex = 0; // so that the keyboard can scroll it without moving the cursor
      bindKeys(made);
      setEditor(made);
    };
    Promise.all([load("codemirror.js"), load("codemirror.css")]).then(() => load("codemirror_yaml.js")).then(open, () => setFailed(true));
    return () => { isHere = false; };
  }, []);
  // A plain effect could run after the next key, and would put the older text back.
  useLayoutEffect(() => {
    // The editor keeps its lines without their line endings.
    if (editor && editor.getValue() !== text.replace(/\r\n?/g, "\n")) {
      const wasEmpty = !editor.getValue();
      editor.doc.replaceRange(text, { line: 0, ch: 0 }, { line: editor.lineCount(), ch: 0 }, "outside");
      editor.setCursor(0, 0);
      if (wasEmpty) editor.clearHistory();
    }
  }, [editor, text]);
  useEffect(() => { editor?.setOption("readOnly", Boolean(isReadOnly)); }, [editor, isReadOnly]);
  useEffect(() => (editor && faults ? mark(editor, faults) : undefined), [editor, faults]);
  if (control) control.current = (line) => { editor?.focus(); editor?.setSelection({ line: line - 1, ch: 0 }, { line: line - 1 }); };
  return hasFailed ? html`<textarea aria-label=${label} rows="20" wrap="off" spellcheck=${false} value=${text} readOnly=${isReadOnly}
      onInput=${(/** @type {FieldEvent} */ event) => onChange(event.target.value)} />`
    : html`<div class="editor" ref=${place}></div>`;
}
