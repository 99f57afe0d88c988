// What was asked of a workload, in words and without what was left as it is.
import { html } from "./vendor/preact.js";
import { Command, duration, size } from "./parts.js";
import { line } from "./shell.js";

// What a workload has that nobody asked for.
const USUAL = {
  replicas: 1, restart: "never", on_partition: "keep", stop_grace_s: 10, isolation: "default", network: "default",
  health: { every_s: 10, timeout_s: 3, retries: 3, start_s: 30 },
  update: { order: "auto", max_unavailable: 1, canary: 0, healthy_for_s: 10, deadline_s: 600, on_failure: "revert" },
  schedule: { timezone: "UTC", overlap: "skip" },
};
// What the cluster worked out itself, or what stands elsewhere on the page.
const LEFT_OUT = ["name", "command", "env", "resources", "pushed"];
const INNER = ["digest", "shifts", "since", "asked"];
// Values that say by themselves what they are.
const BARE = ["name", "hours"];

// Nothing and no are said only where something or yes is usual.
const isSaid = (value, usual) => value !== usual && (value === 0 ? usual !== undefined : Boolean(value) && value.length !== 0);
const called = (key) => key.replace(/_(s|mb)$/, "").replaceAll("_", " ");

/** Returns a value in words; `key` says what it is of, `usual` what is not worth a word. */
function told(key, value, usual = {}) {
  if (key === "command") return line(value);
  if (key === "mode" && value === "daemon") return "one replica on every node that fits";
  if (Array.isArray(value)) return value.map((one) => told("", one)).join(typeof value[0] === "object" ? "; " : ", ");
  if (typeof value === "object") {
    return Object.entries(value).filter(([name, one]) => !INNER.includes(name) && isSaid(one, usual[name]))
      .map(([name, one]) => [!BARE.includes(name) && called(name), one !== true && told(name, one)].filter(Boolean).join(" ")).join(", ");
  }
  if (key.endsWith("_s")) return duration(value);
  if (key.endsWith("_mb")) return size(value * 1e6);
  return key === "size" ? size(value) : String(value);
}

/** Returns what was asked for, as pairs of a name and a value; commands know the workload by `name`. */
export function asked(spec, name = spec.name) {
  const said = Object.entries({ ...spec, ...spec.resources }).filter(([key, value]) => !LEFT_OUT.includes(key) && isSaid(value, USUAL[key]));
  return [
    ["Command", spec.command.length ? html`<${Command} text=${line(spec.command)} />` : ""],
    ...said.map(([key, value]) => [called(key).replace(/^./, (first) => first.toUpperCase()), told(key, value, USUAL[key])]),
    ["Environment", Object.keys(spec.env).join(", ")],
    ["", html`<${Command} text="stratoswarm inspect ${name}" />`],
  ];
}
