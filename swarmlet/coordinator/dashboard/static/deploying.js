// @ts-check
// Checks and deploys a pasted Compose file, deploy file, manifest or `docker run`, in the steps of `stratoswarm deploy`.
import { ask, askLines, Refusal } from "./wire.js";
import { unpacked } from "./credentials.js";

const COPY_MS = 500;

/**
 * @typedef {{ text: string, variables: string, project: string, privileged?: boolean, hasPrivileges?: boolean, useShared?: boolean,
 *   noCopy?: string[], canary?: string }} Pasted A file with the choices that were made for it.
 * @typedef {{ app: string, workloads: { together?: object, pull?: string }[], copies?: object[], confirmed?: object, fleet?: object }} DeployRequest
 * @typedef {{ deployment: DeployRequest, objects?: object[], stop?: string[] }} Part
 * @typedef {{ request?: DeployRequest, namespaces: Part[], secrets: Record<string, string>, contents: Record<string, string>,
 *   compose: string, given: { text: string }, plan?: Plan }} Translation
 * @typedef {(text: string, arriving?: Arriving[]) => void} Tell
 */

/** @type {Promise<unknown>} Between a deployment and the saving of its file, the saved file would seem to be out of date. */
let changing = Promise.resolve();

/** Lets {@link fileOf} wait for a change of a file. @template T @param {Promise<T>} change */
export function beforeReading(change) {
  changing = change.catch(() => {});
  return change;
}

/** Returns the saved file of a workload, or an empty one for an app without any. It is read with the privileges that the app has. @param {string} id @param {App} [app] */
export async function fileOf(id, app) {
  await changing;
  const file = await ask("GET", `/v1/workloads/${encodeURIComponent(id)}/file`).catch((why) => {
    if (!app || !why.fields?.no_file) throw why;
    const note = `The cluster has no file for ${app.name}. That happens after a restore, for example. To update the app, paste a file that has its name.`;
    return { text: "", variables: "", project: app.single ? "" : app.name, note };
  });
  return { ...file, hasPrivileges: Boolean(app?.workloads.some((one) => one.spec.container?.host)) };
}

/** Saves the file of a workload's app; returns a warning if that fails. @param {string} id @param {object} file @returns {Promise<string[]>} */
export const saveFile = (id, file) => ask("PUT", `/v1/workloads/${id}/file`, file).then(() => [], (why) => [`The file could not be saved for later editing: ${why.what}`]);

/** Returns what a file asks for, or its errors. @param {Pasted} file */
export const translate = ({ text, variables, project, privileged, hasPrivileges, useShared, noCopy }) => ask("POST", "/v1/deployments/translation", {
  text, variables, project: project.trim() || undefined, privileged: privileged || hasPrivileges || undefined, use_shared: useShared || undefined, no_copy: noCopy,
});

/** @param {string} name @param {string} value @param {object} [more] */
const setSecret = (name, value, more) => ask("PUT", `/v1/secrets/${encodeURIComponent(name)}`, { value, update: false, ...more });

/** Returns what a translation asks for: one application, or the namespaces of manifests with their objects. @param {Translation} found @returns {Part[]} */
const partsOf = ({ request, namespaces }) => (request ? [{ deployment: request }] : namespaces);

/** Returns a request with the secrets that would change, for a dry run or a fetch of images. @param {DeployRequest} request @param {Translation["secrets"]} secrets */
async function asTrial(request, secrets) {
  const changed = [];
  for (const [name, value] of Object.entries(secrets)) if (!(await setSecret(name, value, { dry_run: true })).is_same) changed.push(name);
  return changed.length ? { ...request, new_secrets: changed } : request;
}

/**
 * Returns the changes of all parts as one answer. Of a namespace it has only what the manifests name, or end.
 * @param {Translation} checked @param {(part: Part) => Promise<Plan>} act
 */
async function eachPart(checked, act) {
  /** @type {Plan} */
  const all = { app: "", items: [], warnings: [] };
  for (const part of partsOf(checked)) {
    const { app, items, warnings, devices } = await act(part);
    const ended = items.map((one) => (one.change === "gone" && part.stop?.includes(one.workload_id) ? { ...one, change: "remove" } : one));
    all.items.push(...ended.filter((one) => !part.objects || one.change !== "gone"));
    all.warnings.push(...warnings);
    all.devices = devices;
    all.app = [all.app, app].filter(Boolean).join(", ");
  }
  return all;
}

/** Returns the translation of a file, with its changes or the cluster's refusal if it has no error. @param {Pasted} file @param {boolean} prune */
export async function check(file, prune) {
  const found = { ...await translate(file), given: { text: file.text, variables: file.variables, project: file.project.trim() || undefined } };
  if (found.faults.length) return found;
  // Without `privileged` the coordinator refuses any privilege that the app does not have yet.
  if (found.request) Object.assign(found.request, { prune, privileged: file.privileged || undefined });
  if (found.request?.fleet && file.canary) found.request.canary = file.canary.split(",").map((one) => one.trim()).filter(Boolean);
  /** @param {Part} part */
  const tryOut = async ({ deployment }) => ask("POST", "/v1/deployments", { ...await asTrial(deployment, found.secrets), dry_run: true });
  try { return { ...found, plan: await eachPart(found, tryOut) }; } catch (failure) { return { ...found, failure }; }
}

/** Yields the lines with what the devices of a checked fleet would download. @param {Translation} checked */
export async function* followPrice({ request, secrets }) {
  if (request) yield* askLines("/v1/deployments/images", { ...await asTrial(request, secrets), dry_run: true });
}

/**
 * Lets the nodes pull the images of a request; returns what the registries said.
 * @param {DeployRequest} request @param {Translation["secrets"]} secrets @param {string[]} warnings @param {Tell} tell
 */
async function fetchImages(request, secrets, warnings, tell) {
  if (!request.workloads.some((one) => one.together || (one.pull && one.pull !== "never"))) return undefined;
  let found;
  for await (const line of askLines("/v1/deployments/images", await asTrial(request, secrets))) {
    if (line.arriving) tell("Pulling images. Nothing changes until the nodes have them.", line.arriving);
    if (line.doing) tell(`Nothing changes yet: ${line.doing}.`);
    warnings.push(...(line.warnings || []));
    found ||= line.found;
  }
  if (!found) throw new Refusal({ what: "The images could not be pulled", unchanged: "Nothing was deployed" });
  return found;
}

/**
 * Returns a transfer once it has ended; nothing if the coordinator no longer knows it.
 * @param {any} begun @param {Tell} tell
 */
export async function untilEnded(begun, tell) {
  let job = begun;
  while (job && !job.ended) {
    tell(`${job.stage} ...`);
    await new Promise((resolve) => { setTimeout(resolve, COPY_MS); });
    job = (await ask("GET", "/v1/transfers")).items.find((/** @type {{ id: string }} */ one) => one.id === begun.id);
  }
  return job;
}

/** Returns the node that a check has shown for each new workload that gets only one. @param {Plan} [plan] */
function listConfirmed(plan) {
  const placed = (plan?.items || []).filter(({ change, nodes, reason }) => change === "create" && !reason && Object.keys(nodes).length === 1);
  return placed.length ? Object.fromEntries(placed.map(({ name, nodes }) => [name.split("/").pop(), Object.keys(nodes)[0]])) : undefined;
}

/** Deploys a request, and waits for the copy or the backup that may come first. @param {DeployRequest} request @param {Tell} tell */
async function apply(request, tell) {
  const answer = await ask("POST", `/v1/deployments${request.copies ? "/copies" : ""}`, request);
  if (!request.copies && !answer.transfer) return answer;
  const job = await untilEnded(request.copies ? answer.items[0] : { id: answer.transfer, stage: "backing up" }, tell);
  if (!job) throw new Refusal({ what: "The coordinator restarted before the deployment", next: "Check the file again" });
  if (job.code) throw new Refusal({ code: job.code, what: job.stage, unchanged: request.copies ? "The app keeps using its volumes" : "Nothing was deployed", next: job.fields.hint });
  return { app: request.app, items: job.changes, warnings: [], remarks: [...job.notes, ...job.warnings] };
}

/**
 * Deploys in the order of `stratoswarm deploy`: nothing changes before the nodes have the images.
 * @param {Translation} checked @param {Tell} tell @param {boolean} mayKeep
 */
export async function deploy(checked, tell, mayKeep) {
  const { secrets, contents } = checked;
  for (const [digest, data] of Object.entries(contents)) {
    const bytes = unpacked(data);
    await ask("PUT", `/v1/content/${digest}?offset=0&size=${bytes.length}`, bytes);
  }
  /** @type {string[]} */
  const warnings = [];
  const images = new Map();
  for (const { deployment } of partsOf(checked)) images.set(deployment, await fetchImages(deployment, secrets, warnings, tell));
  for (const [name, value] of Object.entries(secrets)) await setSecret(name, value);
  const done = await eachPart(checked, async (part) => {
    const deployment = { ...part.deployment, found: images.get(part.deployment) };
    /** @type {Plan & { remarks?: string[] }} */
    const answer = await (part.objects ? ask("POST", `/v1/namespaces/${deployment.app}/objects`, { ...part, deployment })
      : apply({ ...deployment, confirmed: listConfirmed(checked.plan) }, tell));
    warnings.push(...answer.remarks || []);
    const own = answer.items.filter(({ change }) => !["gone", "remove"].includes(change)).slice(0, deployment.app ? 1 : undefined);
    for (const { workload_id: id } of mayKeep ? own : []) warnings.push(...await saveFile(id, { ...checked.given, text: checked.compose || checked.given.text }));
    return answer;
  });
  return { ...done, warnings };
}
