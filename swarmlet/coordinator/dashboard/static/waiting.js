// Devices without a token that ask to join, each with the code that it shows too.
import { html, useState } from "./vendor/preact.js";
import { useTopic } from "./wire.js";
import { Command, Failure, Loading, useChange, useCluster, useMay } from "./parts.js";

export function Waiting() {
  const { rows, failure } = useTopic("pairings");
  const cluster = useCluster();
  const [change, refused] = useChange();
  const isAdmin = useMay()("admin");
  const [containers, setContainers] = useState(true);
  if (failure) return html`<h1>Join requests</h1><${Failure} why=${failure} />`;
  if (!rows || !cluster) return html`<${Loading} />`;
  const list = [...rows.values()].filter((one) => one.state === "pending");
  return html`<h1>Join requests</h1>
    <div class="tools"><span>${cluster.pairing ? "Devices without a token may ask to join." : "Devices need a token to join."}</span>
      ${isAdmin && html`<button type="button" onClick=${() => change("POST", "/v1/cluster/pairing", { on: !cluster.pairing })}>
        ${cluster.pairing ? "Turn off join requests" : "Allow join requests"}</button>`}</div>
    <${Failure} why=${refused} />
    ${cluster.pairing && html`<p>On the device: <${Command} text="swarmlet discover-and-join" /></p>`}
    ${list.length === 0 ? html`<p class="quiet">No devices are waiting</p>` : isAdmin && html`<p>Approve a device only if it shows the same code.</p>
      <p><label><input type="checkbox" checked=${containers} onChange=${(event) => setContainers(event.target.checked)} />
        Allow containers on these nodes</label></p>`}
    <ul class="plain">${list.map((one) => html`<li key=${one.pairing_id} class="panel">
      <p class="big" aria-label=${[...one.code].join(" ")}>${one.code}</p>
      <p><strong>${one.name}</strong> ${one.node_class}, ${one.hardware}, ${one.seen}
        <span class="quiet">${Math.ceil(one.left_ms / 1000)} s left</span></p>
      ${isAdmin && html`<div class="tools">
        <button type="button" class="primary" onClick=${() => change("POST", `/v1/pairings/${one.pairing_id}/approve`, { allow: containers ? ["docker"] : [] })}>Approve</button>
        <button type="button" class="danger" onClick=${() => change("POST", `/v1/pairings/${one.pairing_id}/deny`, {})}>Deny</button>
      </div>`}</li>`)}</ul>`;
}
