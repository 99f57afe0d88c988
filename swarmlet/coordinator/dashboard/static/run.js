// Starts a workload: an image, or a command.
import { html, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { Command, Failure, useChange } from "./parts.js";
import { openQuote, words } from "./shell.js";

export function Run() {
  const [kind, setKind] = useState("container");
  const [quote, setQuote] = useState();
  const [change, failure] = useChange();
  const start = async (event) => {
    event.preventDefault();
    const given = Object.fromEntries(new FormData(event.target));
    const open = openQuote(given.command);
    setQuote(open);
    if (open) {
      event.target.elements.command.focus();
      return;
    }
    const body = { kind, command: words(given.command), replicas: Number(given.replicas), mode: given.mode };
    if (given.name) body.name = given.name;
    if (kind === "container") body.image = given.image;
    if (given.mode === "service") body.restart = "always";
    const made = await change("POST", "/v1/workloads", body);
    if (made) location.hash = `#/workloads/${made.workload_id}`;
  };
  const choice = (value, key) => html`<label><input type="radio" name="kind" value=${value} checked=${kind === value}
    onChange=${() => setKind(value)} /> ${say(key)}</label>`;
  return html`<h1>${say("run")}</h1><form class="panel steps" onSubmit=${start}>
      <fieldset><legend>${say("what1")}</legend>${choice("container", "image")}${choice("process", "command")}</fieldset>
      ${kind === "container" && html`<label>${say("image")} <input name="image" required placeholder="nginx:1.27" autocomplete="off" /></label>`}
      <label>${say("command")} <input name="command" required=${kind === "process"} autocomplete="off" spellcheck="false" /></label>
      <label>${say("name")} <input name="name" autocomplete="off" placeholder=${say("madeUp")} /></label>
      <label>${say("replicas")} <input name="replicas" type="number" min="1" max="10000" value="1" required /></label>
      <label>${say("lives")} <select name="mode"><option value="service">${say("service")}</option>
        <option value="batch">${say("batch")}</option></select></label>
      <button class="primary">${say("start")}</button></form>
    <${Failure} why=${quote ? { what: say("openQuote", { quote }), unchanged: say("notStarted") } : failure} />
    <p class="quiet">${say("moreOptions")} <${Command} text="stratoswarm run --help" /> <${Command} text="stratoswarm deploy FILE" /></p>`;
}
