// The receivers that are told of problems.
import { html, useState } from "./vendor/preact.js";
import { ask } from "./wire.js";
import { ago, cell, counted, Failure, Loading, Table, useAnswer, useChange, useClock, useRemoval } from "./parts.js";

// Each service with the form of its URL, and where one gets it.
const SERVICES = {
  ntfy: ["ntfys://ntfy.sh/TOPIC", "Subscribe to the same topic in the app. Anyone who guesses the topic can read its messages."],
  Mail: ["mailtos://USER:PASSWORD@example.org?smtp=mail.example.org&to=you@example.org", "Write @ in the user or the password as %40."],
  Slack: ["https://hooks.slack.com/services/...", "The address of an incoming webhook."],
  Discord: ["https://discord.com/api/webhooks/...", "The address of a channel's webhook."],
  Telegram: ["tgram://BOT_TOKEN/CHAT_ID", "Get the token from BotFather."],
  Other: ["SERVICE://...", html`<a href="https://appriseit.com/services" target="_blank" rel="noopener noreferrer">Apprise</a> supports more than a hundred services.`],
};
const pathOf = (name) => `/v1/receivers/${encodeURIComponent(name)}`;

export function Notifications() {
  const [found, failure, again] = useAnswer("/v1/receivers");
  const [remove, question] = useRemoval(again);
  const [trial, setTrial] = useState({});
  const at = useClock(10000);
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const send = async (name) => {
    setTrial({ said: `Sending ${name} a test message ...` });
    try {
      const { failure: why } = await ask("POST", `${pathOf(name)}/trial`, {});
      setTrial(why ? { failure: { what: `${name} did not receive the test message`, unchanged: why } } : { said: `${name} received the test message.` });
    } catch (why) { setTrial({ failure: why }); }
    again();
  };
  const state = (one) => (one.failure ? html`<span class="bad">${one.failure}${one.waiting > 0 && `; ${counted(one.waiting, "message is waiting", "messages are waiting")}`}</span>`
    : one.sent_ms ? `${ago(one.sent_ms, at)} ago` : "–");
  return html`<p>Each receiver gets one message for a problem, and one when it is resolved.</p><${Failure} why=${failure} />${question}
    ${found.items.length > 0 && html`<${Table} name="Receivers" columns=${["Receiver", "Service", "Last message", "Action"]}>
      ${found.items.map((one) => html`<tr key=${one.name}><th scope="row">${one.name}</th>${cell("Service", one.service)}
        ${cell("Last message", state(one), "text")}
        <td class="actions"><button type="button" aria-label="Send ${one.name} a test message" onClick=${() => send(one.name)}>Send a test message</button>
          ${remove(one.name, "This receiver will get no more notifications.", pathOf(one.name))}</td></tr>`)}<//>`}
    <p role="status">${trial.said}</p><${Failure} why=${trial.failure} />
    <h2>Add a receiver</h2><${NewReceiver} known=${found.items} added=${(name) => { again(); send(name); }} />`;
}

/** The URL is a secret: it stays in its box alone, and leaves that when it is set. */
function NewReceiver({ known, added }) {
  const [service, setService] = useState("ntfy");
  const [typed, setName] = useState(null);
  const [isBusy, setBusy] = useState(false);
  const [change, failure] = useChange();
  const [form, help] = SERVICES[service];
  const name = (typed ?? service.toLowerCase()).trim();
  const submit = async (event) => {
    event.preventDefault();
    const box = event.target.elements.url;
    setBusy(true);
    const made = await change("PUT", pathOf(name), { url: box.value });
    setBusy(false);
    if (made) { box.value = ""; added(made.name); }
  };
  const plain = { spellcheck: false, autocapitalize: "none", autocomplete: "off", required: true };
  return html`<form class="panel steps whole-width" onSubmit=${submit}>
    <div class="tools"><label>Service <select value=${service} onChange=${(event) => setService(event.target.value)}>
        ${Object.keys(SERVICES).map((one) => html`<option value=${one}>${one}</option>`)}</select></label>
      <label>Name <input ...${plain} value=${typed ?? name} pattern=".*[^. ].*" onInput=${(event) => setName(event.target.value)} /></label></div>
    <label class="whole">URL (never shown again) <input ...${plain} name="url" /></label>
    <p class="quiet"><code>${form}</code><br />${help}</p>
    <button class="primary">${isBusy ? "Saving ..." : known.some((one) => one.name === name) ? "Replace and send a test message" : "Add and send a test message"}</button>
    <${Failure} why=${failure} /></form>`;
}
