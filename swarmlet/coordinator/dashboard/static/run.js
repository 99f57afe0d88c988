// Starts work: an image or a script by a form, or a pasted file.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { Command, Failure, Tabs, useChange, useMay } from "./parts.js";
import { Deploy } from "./deploy.js";
import { openQuote, shellOperator, words } from "./shell.js";

// A joined agent has 8080.
const FIRST_PORT = 8081;
const NOT_STARTED = "Nothing was started";

export function Run({ path: [which], query }) {
  return html`<h1>${query.edit ? "Edit a workload" : "Deploy an app"}</h1>
    ${!query.edit && html`<${Tabs} page="run" name="Deploy an app" current=${which} of=${[["file", "Compose file", "file-code"], ["", "Image or command", "box"]]} />`}
    <${which === "file" ? Deploy : Form} key=${query.edit} query=${query} />`;
}

function Form() {
  const [kind, setKind] = useState("container");
  const [port, setPort] = useState("");
  const [mistake, setMistake] = useState(null);
  const [change, failure] = useChange();
  const work = [...(useTopic("workloads").rows?.values() || [])];
  const mayPublish = useMay()("operator", true);
  const first = useRef(null);
  useEffect(() => { setTimeout(() => first.current?.focus()); }, []); // after a new page has taken the focus
  const isImage = kind === "container";
  const start = async (event) => {
    event.preventDefault();
    const given = Object.fromEntries(new FormData(event.target));
    const found = mistakeIn(given);
    setMistake(found);
    if (found) return event.target.elements[found.field].focus();
    const made = await change("POST", "/v1/workloads", request(given));
    if (made) location.hash = `#/workloads/${made.workload_id}`;
  };
  const choice = (value, title) => html`<label><input type="radio" name="kind" value=${value} checked=${kind === value}
    onChange=${() => setKind(value)} /> ${title}</label>`;
  const isService = isImage || port !== "";
  return html`<form onSubmit=${start}><div class="columns"><div class="panel steps">
      <fieldset><legend>Type</legend>${choice("container", "Image")}${choice("process", "Command")}</fieldset>
      ${isImage ? html`<label>Image <input name="image" ref=${first} required placeholder="nginx:1.27" autocomplete="off" autocapitalize="none" /></label>
        <label>Command <input name="command" placeholder="the image's default" autocomplete="off" spellcheck="false" /></label>`
    : html`<label>Command <textarea name="command" required rows="4" cols="60" placeholder="a script for sh" spellcheck="false"
        autocapitalize="none"></textarea></label>`}
      <div class="tools"><label>Port that the app listens on <input name="port" type="number" min="1" max="65535" value=${port}
          onInput=${(event) => setPort(event.target.value)} /></label>
        ${port && mayPublish && html`<label>Published port <input name="publish" type="number" min="1" max="65535" placeholder="none"
          defaultValue=${freePort(work)} /></label>`}</div>
      <div class="tools"><label>Name <input name="name" autocomplete="off" autocapitalize="none" placeholder="generated" /></label>
        <label>Replicas <input name="replicas" type="number" min="1" max="10000" defaultValue="1" required /></label></div>
      <label>Run as <select name="mode" key=${isService}>
        <option value="service" defaultSelected=${isService}>a service: restarts whenever it exits</option>
        <option value="batch" defaultSelected=${!isService}>a task: runs once</option></select></label></div>
    <div class="panel steps whole-width"><h2>Advanced options</h2>
      <label>Variables <textarea name="env" rows="5" placeholder="NAME=VALUE" spellcheck=${false} autocapitalize="none"></textarea></label>
      <label>Volume (a folder whose data is kept) <input name="volume" placeholder=${isImage ? "/var/lib/data" : "data"} autocapitalize="none" /></label>
      <label>Memory limit (MB) <input name="memory" type="number" min="1" placeholder="none" /></label>
      <p class="quiet">For more options, use <a href="#/run/file">a Compose file</a> or see <${Command} text="stratoswarm run --help" /></p></div></div>
    <button class="primary">Start</button></form>
    <${Failure} why=${mistake || failure} />`;
}

/** Returns the lines of the box for variables, each as a name and a value; null for one that is neither. */
const variablesOf = (text) => text.split(/\r?\n/).filter((one) => one.trim()).map((one) => /^\s*([^=\s]+)=(.*)$/.exec(one)?.slice(1) ?? null);

function mistakeIn({ kind, image, command, env }) {
  if (variablesOf(env).includes(null)) return { field: "env", what: "Write each variable on its own line, as NAME=VALUE", unchanged: NOT_STARTED };
  if (kind !== "container") return null;
  const quote = openQuote(command);
  if (/\s/.test(image.trim())) {
    const what = "An image name is one word, such as nginx:1.27. To paste a whole docker run command, use the Compose file tab";
    return { field: "image", what, unchanged: NOT_STARTED };
  }
  const operator = shellOperator(command);
  if (operator && !quote) {
    const what = `The command does not run in a shell, so ${operator} would be passed as an argument. Wrap the command in  sh -c '...'`;
    return { field: "command", what, unchanged: NOT_STARTED };
  }
  return quote ? { field: "command", what: `The command has a quotation mark ${quote} that is not closed`, unchanged: NOT_STARTED } : null;
}

function request({ kind, image, command, port, publish, name, replicas, mode, env, volume, memory }) {
  const isImage = kind === "container";
  return {
    kind, mode, replicas: Number(replicas), name: name.trim() || undefined, restart: mode === "service" ? "always" : undefined,
    ...(isImage ? { image: image.trim(), command: words(command) } : { command: ["sh", "-c", command.replaceAll("\r\n", "\n")] }),
    env: Object.fromEntries(variablesOf(env)),
    ...(volume.trim() && { volumes: [{ name: "data", path: volume.trim() }] }), ...(memory && { resources: { memory_mb: Number(memory) } }),
    ...(port && { port: Number(port) }), ...(port && publish && { ports: [{ port: Number(port), publish: Number(publish) }] }),
  };
}

/** Returns the first port that no workload publishes. */
function freePort(work) {
  const taken = new Set(work.flatMap((one) => one.links || []).map(({ url }) => Number(url.split(":").pop())));
  let port = FIRST_PORT;
  while (taken.has(port)) port++;
  return port;
}
