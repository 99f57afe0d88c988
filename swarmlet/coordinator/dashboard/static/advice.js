// @ts-check
// Chooses the dashboard's own advice where the coordinator's names a command for which there is a page. Pure.

/**
 * @typedef {object} Way
 * @property {string} [text] What to do, if the link does not say it.
 * @property {string} label
 * @property {string} href
 * @property {string} [role] The role that the page needs, in the whole cluster.
 */

/** @param {string} label @param {string} page @param {string} [role] @returns {Way} */
const way = (label, page, role) => ({ label, href: `#/${page}`, role });
/** @param {string} page @param {string} [name] @param {string} [text] */
const wayTo = (page, name, text) => (name ? { ...way(`Go to ${name}`, `${page}/${encodeURIComponent(name)}`), text } : undefined);

const NODES = way("Show nodes", "nodes");
const USERS = way("Show users", "people", "admin");
const SECRETS = way("Show secrets", "storage/secrets", "admin");
const RECEIVERS = way("Show notifications", "events/notifications", "admin");
const UPDATES = way("Show node updates", "coordinators/updates", "viewer");

/** @type {Record<string, (fields: Record<string, string>) => Way | undefined>} */
const OF_ERRORS = {
  "SWL-504": () => way("Show services and tasks", "workloads"),
  "SWL-505": ({ name }) => wayTo("workloads", name, "Choose another name, or stop that workload."),
  "SWL-520": ({ workload }) => wayTo("workloads", workload),
  "SWL-530": ({ workload }) => wayTo("workloads", workload, "Publish another port, or stop that workload."),
  "SWL-536": () => way("Show images", "storage/images", "viewer"),
  "SWL-537": ({ user }) => wayTo("workloads", user, "Stop what uses the image, then remove it."),
  "SWL-540": () => ({ ...SECRETS, text: "Add the secret first." }),
  "SWL-541": ({ user }) => wayTo("workloads", user, "Stop what uses the secret, then remove it."),
  "SWL-591": () => way("Show volumes", "storage", "viewer"),
  "SWL-592": ({ workload }) => wayTo("workloads", workload, "Stop the workload, then remove the volume."),
  "SWL-605": () => NODES,
  "SWL-707": () => USERS,
  "SWL-708": () => ({ ...USERS, text: "Change the role in the list of users." }),
  "SWL-740": () => ({ ...UPDATES, text: "Wait for that update, or stop it." }),
  "SWL-744": () => NODES,
  "SWL-749": () => RECEIVERS,
};

/** @type {Record<string, Way>} */
const OF_NOTES = { "node-update": UPDATES, receiver: RECEIVERS };

/** @param {Refused} why */
export const wayOfError = ({ code, fields = {} }) => OF_ERRORS[code]?.(fields);

/** @param {Problem} problem @returns {Way | undefined} */
export function wayOfProblem({ kind, note = "", fleet, nodes, workloads }) {
  if (fleet) return way(kind === "work-failed" ? "Show rollout" : "Show devices", `apps/${encodeURIComponent(fleet)}`);
  if (kind === "note") return OF_NOTES[note];
  if (nodes.length || !workloads.length) return undefined;
  const [first] = workloads;
  // The services of an app are rolled back together, and its deployment shows which one failed.
  const [app, service] = first.name.split("/");
  if (kind === "update-failed" && workloads.length > 1 && service) return way("Show deployment", `apps/${encodeURIComponent(app)}/deployments`);
  return way(kind === "work-waits" ? "Why" : "Logs", `workloads/${first.workload_id}`);
}
