// The versions of a workload: which ones its replicas run, and the last ones with a way back.
import { html, useEffect, useState } from "./vendor/preact.js";
import { cell, Failure, few, Moment, shortImage, Sure, Table, useAnswer, useChange } from "./parts.js";

const NAMED = 40;
const imageOf = (version) => shortImage(version?.image);

export function Versions({ of: one, mayChange }) {
  const path = `/v1/workloads/${one.workload_id}`;
  const [found, , again] = useAnswer(one.update && `${path}/versions`);
  const [asked, setAsked] = useState(null);
  const [change, failure] = useChange();
  useEffect(() => { if (found) again(); }, [one.version, one.update?.phase]);
  if (!found || found.items.length < 2) return null;
  const changes = (version) => (version.changes ? version.changes.join(", ") || "restart" : version.version === 1 ? "first deployment" : "");
  const outcome = ({ failure: why, is_current: isCurrent }) => (why ? html`<span class="bad">failed:</span> ${why}`
    : isCurrent && (one.update.phase === "settled" ? html`<span class="good">up to date</span>` : html`<span class="busy">rolling out</span>`));
  return html`<h2>Versions</h2><${Spread} of=${one} versions=${found.items} />
    ${asked && html`<${Sure} key=${asked} yes="Roll back to version ${asked}" close=${() => setAsked(null)}
      text="Version ${asked} will be deployed again as a new version. Volumes and secrets keep their current contents."
      act=${() => change("POST", `${path}/rollback`, { version: asked })} />`}<${Failure} why=${failure} />
    <${Table} name="Versions" columns=${["Version", "When", "Who", "What changed", "Status", ...(mayChange ? ["Action"] : [])]}>
      ${found.items.map((version) => html`<tr key=${version.version}>
        <th scope="row">${version.version} <span class="quiet">${imageOf(version)}</span></th>
        ${cell("When", version.at_ms && html`<${Moment} ms=${version.at_ms} />`)}${cell("Who", version.by || null)}
        ${cell("Changed", changes(version) || null, "text")}${cell("", outcome(version), "text")}
        ${mayChange && html`<td class="actions">${!version.is_current && !version.failure && html`<button type="button"
          aria-label="Roll back: version ${version.version}" onClick=${() => setAsked(version.version)}>Roll back</button>`}</td>`}
      </tr>`)}<//>`;
}

/** One bar for the replicas that run, while they have several versions; each part unfolds to its nodes. */
function Spread({ of: one, versions }) {
  const homes = new Map();
  for (const { state, version, node } of one.assignments) if (state === "running") homes.set(version, [...(homes.get(version) || []), node]);
  if (homes.size < 2) return null;
  const parts = [...homes].sort(([a], [b]) => b - a);
  const before = (at) => parts.slice(0, at).reduce((sum, [, nodes]) => sum + nodes.length, 0);
  return html`<div class="panel spread"><svg viewBox="0 0 ${before(parts.length)} 1" preserveAspectRatio="none" aria-hidden="true">
      ${parts.map(([, nodes], at) => html`<rect class="part${at % 12}" x=${before(at)} width=${nodes.length} height="1" />`)}</svg>
    ${parts.map(([number, nodes], at) => html`<details key=${number}><summary><span class="swatch part${at % 12}"></span>${" "}
      Version ${number} ${imageOf(versions.find(({ version }) => version === number))} <strong>${nodes.length}</strong></summary>
      ${few([...new Set(nodes)], NAMED)}</details>`)}</div>`;
}
