// Devices without a token that ask to join, each with the code that it shows too.
import { html, useState } from "./vendor/preact.js";
import { say } from "./words.js";
import { useTopic } from "./wire.js";
import { Command, Failure, Loading, useChange, useMay } from "./parts.js";

export function Waiting() {
  const { rows, failure } = useTopic("pairings");
  const cluster = [...(useTopic("cluster").rows?.values() || [])][0];
  const [change, refused] = useChange();
  const isAdmin = useMay()("admin");
  const [containers, setContainers] = useState(true);
  if (failure) return html`<h1>${say("waiting")}</h1><${Failure} why=${failure} />`;
  if (!rows || !cluster) return html`<${Loading} />`;
  const list = [...rows.values()].filter((one) => one.state === "pending");
  return html`<h1>${say("waiting")}</h1>
    <div class="tools"><span>${say(cluster.pairing ? "mayAsk" : "mayNotAsk")}</span>
      ${isAdmin && html`<button type="button" onClick=${() => change("POST", "/v1/cluster/pairing", { on: !cluster.pairing })}>
        ${say(cluster.pairing ? "forbid" : "let")}</button>`}</div>
    <${Failure} why=${refused} />
    ${cluster.pairing && html`<p>${say("onDevice")} <${Command} text="swarmlet discover-and-join" /></p>`}
    ${list.length === 0 ? html`<p class="quiet">${say("nobodyWaits")}</p>` : isAdmin && html`<p>${say("compare")}</p>
      <p><label><input type="checkbox" checked=${containers} onChange=${(event) => setContainers(event.target.checked)} />
        ${say("allowContainers")}</label></p>`}
    <ul class="plain">${list.map((one) => html`<li key=${one.pairing_id} class="panel">
      <p class="big" aria-label=${[...one.code].join(" ")}>${one.code}</p>
      <p><strong>${one.name}</strong> ${one.node_class}, ${one.hardware}, ${one.seen}
        <span class="quiet">${say("left", { n: Math.ceil(one.left_ms / 1000) })}</span></p>
      ${isAdmin && html`<div class="tools">
        <button type="button" class="primary" onClick=${() => change("POST", `/v1/pairings/${one.pairing_id}/approve`, { allow: containers ? ["docker"] : [] })}>${say("sameCode")}</button>
        <button type="button" class="danger" onClick=${() => change("POST", `/v1/pairings/${one.pairing_id}/deny`, {})}>${say("deny")}</button>
      </div>`}</li>`)}</ul>`;
}
