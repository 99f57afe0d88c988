// Who decides for the cluster, how many of them may fail, and the updates of nodes.
import { html } from "./vendor/preact.js";
import { ago, cell, Command, Failure, inOrder, Loading, State, Table, Tabs, useAnswer, useClock, useMay } from "./parts.js";
import { Updates } from "./updates.js";

export function Cluster({ path: [which] }) {
  return html`<h1>Cluster</h1>
    <${Tabs} page="coordinators" name="Cluster" current=${which} of=${[["", "Coordinators"], ["updates", "Node updates"]]} />
    <${which === "updates" ? Updates : Coordinators} />`;
}

function Coordinators() {
  const [found, failure] = useAnswer("/v1/coordinators");
  const at = useClock(10000);
  const may = useMay();
  if (!found) return failure ? html`<${Failure} why=${failure} />` : html`<${Loading} />`;
  const list = [...found.items].sort((a, b) => inOrder(a.name, b.name));
  return html`<${Failure} why=${failure} />
    <p>${bears(found.bears, list.length)}</p>
    <${Table} name="Coordinators" columns=${["Name", "Status", "Changes behind", "Address", "Since"]}>
      ${list.map((one) => html`<tr key=${one.name + one.part}><th scope="row">${one.name}</th>
        ${cell("Status", html`<${State} of=${one.answers ? one.part : "silent"} />`)}${cell("Changes behind", one.behind ?? "–")}
        ${cell("Address", one.api || one.endpoints[0] || "–")}${cell("Since", ago(one.added_ms, at))}</tr>`)}<//>
    ${may("admin") && html`<p>To add a coordinator, run this on an existing one. It prints a command for the new machine:${" "}
      <${Command} text="stratoswarm cluster members add" /></p>`}`;
}

function bears(most, count) {
  if (most) return most === 1 ? "The cluster stays available if one coordinator fails." : `The cluster stays available if up to ${most} coordinators fail.`;
  return count === 2 ? "Both coordinators have all data. Add a third, and the cluster stays available when one fails." : "If the coordinator fails, workloads keep running, but you cannot deploy until it is back.";
}
