// Starts work: an image or a script by a form, or a pasted file.
import { html, useState } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { Command, Failure, Tabs, useChange } from "./parts.js";
import { Deploy } from "./deploy.js";
import { openQuote, words } from "./shell.js";

// A joined agent has 8080.
const FIRST_PORT = 8081;
const NOT_STARTED = "Nothing was started";

export function Run({ path: [which] }) {
  return html`<h1>Run an app</h1>
    <${Tabs} page="run" name="Run an app" current=${which} of=${[["", "An image or a command"], ["file", "A Compose file"]]} />
    <${which === "file" ? Deploy : Form} />`;
}

function Form() {
  const [kind, setKind] = useState("container");
  const [port, setPort] = useState("");
  const [mistake, setMistake] = useState(null);
  const [change, failure] = useChange();
  const work = [...(useTopic("workloads").rows?.values() || [])];
  const isImage = kind === "container";
  const start = async (event) => {
    event.preventDefault();
    const given = Object.fromEntries(new FormData(event.target));
    const found = isImage ? mistakeIn(given) : null;
    setMistake(found);
    if (found) return event.target.elements[found.field].focus();
    const made = await change("POST", "/v1/workloads", request(given));
    if (made) location.hash = `#/workloads/${made.workload_id}`;
  };
  const choice = (value, title) => html`<label><input type="radio" name="kind" value=${value} checked=${kind === value}
    onChange=${() => setKind(value)} /> ${title}</label>`;
  const isService = isImage || port !== "";
  return html`<form class="panel steps" onSubmit=${start}>
      <fieldset><legend>What</legend>${choice("container", "Image")}${choice("process", "Command")}</fieldset>
      ${isImage ? html`<label>Image <input name="image" required placeholder="nginx:1.27" autocomplete="off" autocapitalize="none" /></label>
        <label>Command <input name="command" placeholder="that of the image" autocomplete="off" spellcheck="false" /></label>`
    : html`<label>Command <textarea name="command" required rows="4" cols="60" placeholder="sh runs these lines" spellcheck="false"
        autocapitalize="none"></textarea></label>`}
      <div class="tools"><label>It listens on port <input name="port" type="number" min="1" max="65535" value=${port}
          onInput=${(event) => setPort(event.target.value)} /></label>
        ${port && html`<label>Publish it at <input name="publish" type="number" min="1" max="65535" required
          defaultValue=${freePort(work)} /></label>`}</div>
      <div class="tools"><label>Name <input name="name" autocomplete="off" autocapitalize="none" placeholder="made up" /></label>
        <label>Replicas <input name="replicas" type="number" min="1" max="10000" defaultValue="1" required /></label></div>
      <label>It is <select name="mode" key=${isService}>
        <option value="service" defaultSelected=${isService}>a service: started again whenever it ends</option>
        <option value="batch" defaultSelected=${!isService}>a task: runs until it is done</option></select></label>
      <button class="primary">Start</button></form>
    <${Failure} why=${mistake || (failure && withoutOptions(failure))} />
    <p class="quiet">All other options: <${Command} text="stratoswarm run --help" /></p>`;
}

function mistakeIn({ image, command }) {
  const quote = openQuote(command);
  if (/\s/.test(image.trim())) {
    const what = "The name of an image is one word, such as nginx:1.27. A whole docker run goes where a Compose file does";
    return { field: "image", what, unchanged: NOT_STARTED };
  }
  return quote ? { field: "command", what: `The command has a quotation mark ${quote} that is not closed`, unchanged: NOT_STARTED } : null;
}

function request({ kind, image, command, port, publish, name, replicas, mode }) {
  const isImage = kind === "container";
  return {
    kind, mode, replicas: Number(replicas), name: name.trim() || undefined, restart: mode === "service" ? "always" : undefined,
    ...(isImage ? { image: image.trim(), command: words(command) } : { command: ["sh", "-c", command.replaceAll("\r\n", "\n")] }),
    ...(port && { port: Number(port), ports: [{ port: Number(port), publish: Number(publish) }] }),
  };
}

/** Returns the first port that no workload publishes. */
function freePort(work) {
  const taken = new Set(work.flatMap((one) => one.links || []).map(({ url }) => Number(url.split(":").pop())));
  let port = FIRST_PORT;
  while (taken.has(port)) port++;
  return port;
}

/** Returns a refusal that names the fields of the form in place of the options of `stratoswarm run`. */
function withoutOptions({ what, unchanged, next }) {
  return { what: what.replace(/ \(--[\w-]+\)/g, ""), unchanged, next: next?.replace(/^--([\w-]+) (\S+)$/, "use the $1 $2") };
}
