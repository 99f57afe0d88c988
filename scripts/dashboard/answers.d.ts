// The fields of the API's answers that the dashboard's typed modules use. swarmlet/model/ defines them.
type Refused = { code: string; what: string; unchanged?: string; next?: string; fields?: Record<string, string> };
type Task = { busy?: string; failure?: Refused; run: (busy: string, act: () => Promise<unknown>) => Promise<void> };
type FieldEvent = Event & { target: HTMLInputElement };

type Me = { name: string; role: string; exec: boolean; scope?: string };
type Cluster = { name: string; version: string; local_nodes?: string[] };
type Cause = { kind?: string; code?: string };
type Problem = { kind: string; note?: string; fleet?: string; nodes: object[]; workloads: { workload_id: string; name: string }[] };
type WorkEvent = { sequence: number; at_ms: number; what: string };

type BackupPolicy = { schedule: string; timezone?: string; folder?: string; node?: string; keep?: number };
type Spec = {
  name: string; app?: string; image?: string; command: string[]; port?: number; stop_grace_s: number; pod?: object; container?: { host?: object };
  kind: string; backup?: BackupPolicy;
  ports?: { port?: number; publish?: number }[]; domains?: { name: string; path?: string }[]; update?: { healthy_for_s: number };
};
type Replica = {
  replica: number; node: string; state: string; since_ms: number; reason: string; restarts: number; stop: boolean; version: number;
  healthy: boolean | null; cause?: Cause; node_state?: string | null;
};
type Update = {
  phase: string; since_ms: number; failed: number | null; reason: string; opens_ms: number | null; obstacle: string | null;
  why: string; cause?: Cause;
};
type Domain = { name: string; path: string; url: string; state: string; why: string; issuer: string; expires_ms: number | null };
type Workload = {
  workload_id: string; name: string; state: string; reason: string; condition: string; down: boolean; held?: boolean; taken_back?: boolean;
  wanted: number; running: number; succeeded: number; version: number; created_ms: number; remedy?: string; listens: boolean | null;
  spec: Spec; assignments: Replica[]; update?: Update | null; links?: { url: string }[]; network?: { domains: Domain[] };
};
type App = { key: string; name: string; single: boolean; state: string; reason: string; workloads: Workload[]; fleet?: Fleet; node?: string; device?: Device };
type Fleet = {
  app: string; revision: number; current: number; state: string; canary: string[]; failure: string; reverted: number; total: number; updated: number;
  states: Record<string, number>; revisions: Record<string, number>;
  settings: {
    where?: string[]; variables?: string[];
    update?: { max_failures?: string; window?: string; healthy_for_s?: number; deadline_s?: number; on_failure?: string };
  };
};
type Device = { node: string; node_uid: string; revision: number; state: string; detail: string; pin: number; offline_ms: number };
type DeviceData = { key: string; app: string; node: string; size: number; backed_up_ms: number; is_lost: boolean; is_offline: boolean };
type Values = { node: string; variables: Record<string, string>; secrets: string[]; fleets: Record<string, Device> };
type NodeReplica = { workload_id: string; name: string; image: string | null; mode: string | null; replica: Replica };
type Version = {
  version: number; at_ms: number | null; by: string; image: string | null; changes: string[] | null; is_current: boolean;
  failure: string; failed_ms: number | null;
};
type RevisionPart = { service: string; change: string; version: number; image: string | null; changes: string[] | null; is_job?: boolean };
type Revision = {
  revision: number; at_ms: number | null; by: string; parts: RevisionPart[]; rollback: RevisionPart[]; is_current: boolean;
  failure: string; failed_ms: number | null;
};
type UsageHistory = { from_ms: number; step_ms: number; cpu_permille: (number | null)[]; memory_used: (number | null)[] };

type Volume = {
  name: string; workload: string; replica: number; node: string; node_uid: string; size: number; used_ms: number; app: string;
  service: string; lost: boolean; leftover: boolean; verified: boolean; backed_up_ms: number | null; backup_removed: boolean; backup_missing: boolean; backup_offline: boolean; backup_name?: string;
  folder?: string;
};
type Backup = { name: string; app: string; made_ms: number; size: number; verified?: boolean };

type Fault = { line: number; path: string; text: string };
type Download = { nodes: string[]; size: number; whole: number; space: number; lacking?: string[] };
type PriceLine = { doing?: string; downloads?: Download[]; unpriced?: Record<string, string> };
type Arriving = { image: string; node: string; done?: number; total?: number };
type Exposure = { kind: string; what: string; machine: string; address: string; public: boolean | null; is_new: boolean; note: string; admits: string[] };
type Change = {
  name: string; change: string; detail: string; workload_id: string; version: number; nodes: Record<string, number>; reason: string;
  remedy: string; unserved: Record<string, string>; domains?: Record<string, string>; left_volumes?: string[]; privileges?: string[];
  exposes?: Exposure[];
};
type Plan = { app: string; items: Change[]; warnings: string[]; devices?: number };
