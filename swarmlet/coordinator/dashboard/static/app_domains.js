// @ts-check
// The domains and published ports of an app, and turning domains on for the cluster.
import { html, useEffect, useState } from "./vendor/preact.js";
import { ask, useTopic } from "./wire.js";
import { cell, Empty, Failure, inOrder, State, Table, useAnswer, useCluster, useMay, useTask } from "./parts.js";
import { ownName } from "./apps.js";
import { useFileChange } from "./file_change.js";
import { Icon } from "./icon.js";
import { Links, modeOf } from "./work.js";

/** @type {Record<string, string>} */
const STATES = { served: "running", waiting: "pending", failed: "failed" };
const STARTING_MS = 2000;
const PLAIN = { spellcheck: false, autocapitalize: "none", autocomplete: "off" };

/** @param {{ app: App }} props */
export function Domains({ app }) {
  const may = useMay();
  const [change, confirmation] = useFileChange(app);
  const isStopped = app.state === "stopped";
  const mayChange = may("operator", true) && !isStopped;
  const domains = app.workloads.flatMap((one) => (one.spec.domains || []).map(({ name, path = "/" }) => (
    { one, name, path, seen: one.network?.domains.find((domain) => domain.name === name && domain.path === path) })));
  const published = app.workloads.filter((one) => one.spec.ports?.some((port) => port.publish));
  /** @param {typeof domains[0]} domain */
  const row = ({ one, name, path, seen }) => {
    const address = name + path.replace(/^\/$/, "");
    const remove = () => change({ service: ownName(one), remove_domain: { name, path } }, `remove ${address} from the service ${ownName(one)} in your file`);
    const isOpen = seen?.state === "served" && !name.includes("*");
    return html`<tr key="${one.workload_id} ${address}">
      <th scope="row"><strong>${isOpen ? html`<a href=${seen.url} target="_blank" rel="noopener noreferrer">${address}</a>` : address}</strong></th>
      ${cell("Status", html`<${State} of=${seen ? STATES[seen.state] : "stopped"} words=${seen?.state} />`)}${cell("Service", ownName(one))}
      ${cell("Certificate", html`${seen?.expires_ms && html`<p><${Icon} name="lock" /> ${seen.issuer}, valid until ${new Date(seen.expires_ms).toLocaleDateString([], { dateStyle: "medium" })}</p>`}
        ${seen?.why ? html`<p class="quiet">${seen.why}</p>` : !seen?.expires_ms && (seen ? "none yet" : "–")}`, "text")}
      <td class="actions">${mayChange && html`<button type="button" class="danger" aria-label="Remove ${address}" onClick=${remove}>Remove</button>`}</td></tr>`;
  };
  return html`<div>${may("viewer", true) && html`<${Proxy} />`}</div>
    <h2>Domains</h2>
    <div>${domains.length ? html`<${Table} name="Domains" columns=${["Domain", "Status", "Service", "Certificate", "Action"]}>${domains.map(row)}<//>`
    : html`<${Empty} icon="globe" title="No domains yet">A domain gives a service an address such as https://shop.example.com, with a certificate.<//>`}</div>
    <div>${mayChange && html`<${NewDomain} key=${domains.length} app=${app} change=${change} />`}
      ${isStopped && html`<p class="quiet">Domains can be changed after ${app.name} is started.</p>`}</div>
    ${confirmation}
    <div>${published.length > 0 && html`<h2>Published ports</h2><${Table} name="Published ports" columns=${["Service", "Ports", "Address"]}>
      ${published.map((one) => html`<tr key=${one.workload_id}><th scope="row">${ownName(one)}</th>
        ${cell("Ports", one.spec.ports?.filter((port) => port.publish).map((port) => [port.publish, port.port || one.spec.port].filter(Boolean).join(" → ")).join(", "))}
        ${cell("Address", html`<span class="tools"><${Links} of=${{ ...one, links: one.links?.filter(({ url }) => /:\d+$/.test(url)) }} /></span>`)}</tr>`)}<//>`}</div>`;
}

/** @param {{ app: App, change: (edit: object, byHand: string) => void }} props */
function NewDomain({ app, change }) {
  const services = app.workloads.filter((one) => !["batch", "cron"].includes(modeOf(one)));
  // Services come in their start order, so the one that visitors open is usually the last.
  const usual = services.find((one) => one.spec.domains?.length) || services.find((one) => one.spec.ports?.length) || services.at(-1);
  const [chosen, setChosen] = useState(usual && ownName(usual));
  const service = services.find((one) => ownName(one) === chosen);
  if (!service) return null;
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const submit = (event) => {
    event.preventDefault();
    const given = new FormData(event.target);
    const [, name, path] = /^(?:https?:\/\/)?([^/]*)(.*)$/is.exec(String(given.get("domain")).trim()) || [];
    const domain = { name: name.toLowerCase(), path: path || "/", port: Number(given.get("port")) || undefined };
    change({ service: chosen, add_domain: domain }, `add  x-domain: ${domain.name}${domain.port ? `:${domain.port}` : ""}${path}  to the service ${chosen} in your file`);
  };
  return html`<form class="panel fields" aria-label="Add a domain" onSubmit=${submit}>
    <label class="grows">Domain <input name="domain" required placeholder="shop.example.com" ...${PLAIN} /></label>
    <label>Service <select value=${chosen} onChange=${(/** @type {FieldEvent} */ event) => setChosen(event.target.value)}>
      ${services.map((one) => html`<option key=${one.workload_id} value=${ownName(one)}>${ownName(one)}</option>`)}</select></label>
    ${service.spec.image && html`<label>Container port <input key=${chosen} name="port" type="number" min="1" max="65535" placeholder="auto"
      defaultValue=${service.spec.port || service.spec.ports?.[0]?.port || ""} /></label>`}
    <button class="primary"><${Icon} name="plus" />Add domain</button></form>`;
}

/** The state of the cluster's proxy, or a form that starts it. */
function Proxy() {
  const [found, , again] = useAnswer("/v1/domains");
  const isAdmin = useMay()("admin");
  const proxy = found?.proxy;
  useEffect(() => {
    const timer = proxy && proxy.state !== "served" ? setInterval(again, STARTING_MS) : 0;
    return () => clearInterval(timer);
  }, [proxy?.state]);
  if (!found) return null;
  if (proxy?.state === "served") {
    return html`<p class="panel"><span class="good"><${Icon} name="circle-check" /></span> Domains are served by <strong>${proxy.node}</strong> at ${proxy.addresses.join(", ")}.
      Point each domain's DNS record there, or at a router that forwards ports 80 and 443 to that node. ${proxy.why}</p>`;
  }
  return html`<div class="panel notice"><p><strong>${!proxy ? "Domains are off for this cluster." : proxy.state === "failed" ? "The proxy for domains is not working."
    : "The proxy for domains is starting."}</strong> ${proxy ? proxy.why : !isAdmin && "An administrator can turn them on."}</p>
    ${isAdmin && html`<${TurnOn} again=${again} isOn=${Boolean(proxy)} />`}</div>`;
}

/** @param {{ again: () => void, isOn: boolean }} props */
function TurnOn({ again, isOn }) {
  const task = useTask();
  const local = useCluster()?.local_nodes || [];
  const names = [...(useTopic("node-states").rows?.values() || [])].filter((node) => node.state === "ready").map((node) => node.name).sort(inOrder);
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const submit = (event) => {
    event.preventDefault();
    const given = [...new FormData(event.target)].map(([name, value]) => [name, String(value).trim()]).filter(([, value]) => value);
    task.run("Starting the proxy ...", async () => { await ask("POST", "/v1/domains/proxy", { ...Object.fromEntries(given), grant_ports: true }); again(); });
  };
  return html`<form class="fields" aria-label="Turn on domains" onSubmit=${submit}>
      <label>Node for ports 80 and 443 <select name="node" required>
        ${names.map((name) => html`<option key=${name} value=${name} defaultSelected=${name === local[0]}>${name}</option>`)}</select></label>
      <label>Email for certificate notices <input name="email" type="email" placeholder="optional" /></label>
      <label>Path of Caddy on the node <input name="program" placeholder="only without Docker" ...${PLAIN} /></label>
      <button class="primary">${isOn ? "Try again" : "Turn on domains"}</button><span role="status" class="quiet">${task.busy}</span></form>
    <p class="quiet">This runs Caddy on that node, and gives the node the ports permission. The node then also opens the published ports of its own apps.</p>
    <${Failure} why=${task.failure} />`;
}
