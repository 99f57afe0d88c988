// Why each replica is where it is: the scores of the nodes that could take it, and the reasons of those that could not.
import { html, useState } from "./vendor/preact.js";

const SCORES = 6;
const NAMED = 8;
// Parts of a score whose names do not explain themselves.
const PLAIN = { "spares GPUs": "leaves GPU nodes free", mains: "not on battery", "keeps limits": "can enforce its limits" };
const plain = (name) => PLAIN[name] || name;

export function Why({ placement, note }) {
  const waiting = placement.findIndex((one) => one.node === null);
  const [at, setAt] = useState(0);
  if (!placement.length) return html`<p class="quiet">${note || "This workload has not been placed on a node yet"}</p>`;
  const one = placement[Math.min(at || Math.max(0, waiting), placement.length - 1)];
  return html`${placement.length > 1 && html`<p><label>Replica <select value=${placement.indexOf(one)}
      onChange=${(event) => setAt(Number(event.target.value))}>${placement.map((each, index) => html`
        <option value=${index}>${each.replica}${each.node ? ` · ${each.node}` : ` · pending`}</option>`)}</select></label></p>`}
    ${one.node === null && html`<p><strong>No node can run this replica</strong></p>`}
    ${one.scores.length > 0 && html`<${Scores} of=${one} />`}
    ${one.refused.length > 0 && html`<${Refused} list=${one.refused} />`}`;
}

/** One bar a node, made of the parts of its score; the chosen one first. */
function Scores({ of: one }) {
  const scores = [...one.scores].sort((a, b) => (b.node === one.node) - (a.node === one.node) || b.total - a.total);
  const names = [...new Set(scores.flatMap((score) => Object.keys(score.parts)))];
  const most = Math.max(...scores.map((score) => Object.values(score.parts).reduce((sum, part) => sum + Math.max(0, part), 0)), 0.01);
  const equal = scores.filter((score) => Math.abs(score.total - scores[0].total) < 0.005).length;
  const verdict = scores.length === 1 ? `${one.node} was chosen`
    : equal > 1 ? `${equal} nodes fit equally well; ${one.node} was chosen` : `${one.node} is the best fit among ${scores.length} nodes`;
  return html`${one.node && html`<p>${verdict}</p>`}<details><summary>Details</summary>
    <p class="quiet">Each suitable node gets a score, and the replica runs on the node with the most points.</p>
    <ul class="legend">${names.map((name, at) => html`<li><span class="swatch part${at % 12}"></span> ${plain(name)}</li>`)}</ul>
    <table class="scores"><thead><tr><th scope="col">Node</th><th scope="col">Points</th><th scope="col">Breakdown</th></tr></thead>
    <tbody>${scores.slice(0, SCORES).map((score) => html`<tr key=${score.node}>
      <th scope="row">${score.node === one.node ? html`<strong>✓ ${score.node}</strong>` : score.node}</th><td>${score.total.toFixed(2)}</td>
      <td><svg viewBox="0 0 100 6" preserveAspectRatio="none" role="img" aria-label=${told(score)}>${bars(score, names, most)}</svg>
        <span class="quiet">${told(score)}</span></td></tr>`)}</tbody></table>
    ${scores.length > SCORES && html`<p class="quiet">and ${scores.length - SCORES} more</p>`}</details>`;
}

const told = (score) => Object.entries(score.parts).filter(([, value]) => value)
  .map(([name, value]) => `${plain(name)} ${value > 0 ? "+" : ""}${value.toFixed(2)}`).join(", ") || "not scored";

function bars(score, names, most) {
  let x = 0;
  return names.map((name, at) => {
    const width = 100 * Math.max(0, score.parts[name] || 0) / most;
    x += width;
    return html`<rect class="part${at % 12}" x=${x - width} y="0" width=${width} height="6" />`;
  });
}

/** Nodes that were refused for the same reason stand together. */
function Refused({ list }) {
  const reasons = new Map();
  for (const one of list) reasons.set(one.reason, [...(reasons.get(one.reason) || []), one.node]);
  return html`<ul class="plain refused">${[...reasons].sort(([, a], [, b]) => b.length - a.length).map(([reason, nodes]) => html`
    <li key=${reason}><strong>${reason}</strong> <span class="quiet">Applies to: ${nodes.slice(0, NAMED).join(", ")}
      ${nodes.length > NAMED && ` and ${nodes.length - NAMED} more`}</span></li>`)}</ul>`;
}
