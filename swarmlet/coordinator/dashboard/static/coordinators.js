// Who decides for the cluster, and how many of them may fail.
import { html } from "./vendor/preact.js";
import { say } from "./words.js";
import { ago, cell, Command, Failure, inOrder, Loading, State, Table, useAnswer, useClock, useMay } from "./parts.js";

export function Coordinators() {
  const [found, failure] = useAnswer("/v1/coordinators");
  const at = useClock(10000);
  const may = useMay();
  if (!found) return failure ? html`<h1>${say("coordinators")}</h1><${Failure} why=${failure} />` : html`<${Loading} />`;
  const list = [...found.items].sort((a, b) => inOrder(a.name, b.name));
  return html`<h1>${say("coordinators")}</h1>
    <${Failure} why=${failure} />
    <p>${bears(found.bears, list.length)}</p>
    <${Table} name=${say("coordinators")} columns=${["name", "status", "behind", "address", "since"]}>
      ${list.map((one) => html`<tr key=${one.name + one.part}><th scope="row">${one.name}</th>
        ${cell("status", html`<${State} of=${one.answers ? one.part : "silent"} />`)}${cell("behind", one.behind ?? "–")}
        ${cell("address", one.api || one.endpoints[0] || "–")}${cell("since", ago(one.added_ms, at))}</tr>`)}<//>
    ${may("admin") && html`<p>${say("addCoordinator")} <${Command} text="stratoswarm cluster members add" /></p>`}`;
}

function bears(most, count) {
  if (most) return most === 1 ? say("bears1") : say("bears", { n: most });
  return say(count === 2 ? "bearsNone" : "bears0");
}
