"""The body of a request for a workload: what users write otherwise than the cluster stores it."""

from __future__ import annotations

from typing import Annotated

import msgspec

from swarmlet.model.interpreter import Interpreter
from swarmlet.model.spec import (
    Called,
    File,
    Mode,
    Overlap,
    Packages,
    Privileges,
    Schedule,
    Secret,
    Step,
    limits,
)
from swarmlet.model.update_policy import UpdateFields, UpdatePolicy, Window
from swarmlet.model.workload import (
    Kind,
    OnPartition,
    RestartPolicy,
    WorkloadFields,
    WorkloadSpec,
    may_choose_privileges,
    secrets_in_variables,
    set_guard,
)

#: The most workloads of one deployment.
MOST_WORKLOADS = 200
#: The fields of a request that clients set, and that no deploy file has.
NOT_IN_FILES = ("name", "packages", "lease_s", "one_per_core", "pod", "proxy")


class PackagesRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Python packages that were brought for the nodes with one interpreter (``POST /v1/interpreters``)."""

    abi: Annotated[str, limits(pattern=r"\Acp3[0-9]{1,3}t?\Z", takes="a name such as cp312")]
    platform: Annotated[str, limits(max_length=64)] = ""
    files: Annotated[tuple[File, ...], limits(max_length=256)]


class UpdateRequest(UpdateFields, frozen=True, kw_only=True, omit_defaults=True):
    """How replicas are exchanged for those of a new version; ``zone`` is whose clock the window means."""

    window: Annotated[
        str,
        limits(max_length=256, flag="--update-window", takes="days and hours such as Mon-Fri 02:00-05:00"),
    ] = ""
    zone: Annotated[str, limits(max_length=64, takes="a time zone such as Europe/Berlin")] = ""


class SubmitRequest(WorkloadFields, frozen=True, kw_only=True, omit_defaults=True):
    """``POST /v1/workloads``; the coordinator makes up a ``name`` that is left out."""

    update: UpdateRequest = UpdateRequest()
    packages: Annotated[tuple[PackagesRequest, ...], limits(max_length=64)] = ()
    secrets: Annotated[tuple[Called, ...], limits(max_length=64, flag="--secret")] = ()
    schedule: Annotated[str | None, limits(min_length=1, max_length=256, flag="--schedule")] = None
    timezone: Annotated[str, limits(min_length=1, max_length=64, flag="--timezone")] = "UTC"
    overlap: Annotated[Overlap, limits(flag="--overlap")] = Overlap.SKIP
    lease_s: Annotated[float | None, limits(ge=5, le=3600, takes="5 to 3600 seconds")] = None
    one_per_core: bool = False

    def spec(self, name: str, app: str = "") -> WorkloadSpec:
        """Return the requested workload under ``name``; its mode decides about fields that were left out."""
        lasting, single = self.mode not in {None, Mode.BATCH, Mode.CRON}, self.mode is Mode.SINGLETON
        fields = {field: getattr(self, field) for field in WorkloadFields.__struct_fields__}
        files, in_variables = self.secret_files or {}, secrets_in_variables(self)
        both = {name: name for name in self.secrets if name in in_variables and name not in files.values()}
        implied = (name for name in (*files.values(), *in_variables) if name not in self.secrets)
        fields |= {
            "name": name,
            "restart": self.restart or (RestartPolicy.ALWAYS if lasting else RestartPolicy.NEVER),
            "on_partition": self.on_partition or (OnPartition.STOP if single else OnPartition.KEEP),
            "app": app,
            "port": self.port or self._own_port(),
            "update": self._update_policy(),
            "packages": tuple(
                Packages(Interpreter(bundle.abi, bundle.platform), bundle.files) for bundle in self.packages
            ),
            "secrets": tuple(map(Secret, (*self.secrets, *dict.fromkeys(implied)))),
            "secret_files": both | files if both else self.secret_files,
            "secret_env": self.secret_env or msgspec.UNSET,
            "domains": self.domains or msgspec.UNSET,
            "cloud_metadata": self.cloud_metadata or msgspec.UNSET,
            "privileges": Privileges.ENGINE if self._has_engine_privileges else msgspec.UNSET,
            "spread_by": self.spread_by or msgspec.UNSET,
            "after": self.after or msgspec.UNSET,
            "outputs": self.outputs or msgspec.UNSET,
            "before": self.steps() or msgspec.UNSET,
            "lease_s": self.lease_s or msgspec.UNSET,
            "one_per_core": self.one_per_core or msgspec.UNSET,
            "schedule": (
                None if self.schedule is None else Schedule(self.schedule, self.timezone, self.overlap)
            ),
        }
        return set_guard(WorkloadSpec(**fields))

    @property
    def _has_engine_privileges(self) -> bool:
        return may_choose_privileges(self) and self.privileges is not Privileges.REDUCED

    def steps(self) -> tuple[Step, ...]:
        """Return the steps, each with a name, and with an image only if that is not the workload's."""
        return tuple(
            msgspec.structs.replace(
                step, name=step.name or str(number), image=None if step.image == self.image else step.image
            )
            for number, step in enumerate(self.before or (), 1)
        )

    def _update_policy(self) -> UpdatePolicy:
        """Return the policy; without a ``zone`` the window has the time zone of the schedule."""
        fields = msgspec.structs.asdict(self.update)
        hours, zone = fields.pop("window"), fields.pop("zone") or self.timezone
        return UpdatePolicy(**fields, window=Window(hours, zone) if hours else msgspec.UNSET)

    def _own_port(self) -> int | None:
        """Return the port of a process that names its port only among those that others reach."""
        if self.kind is Kind.CONTAINER:
            return None
        return next((port.port for port in self.ports if port.port), None)
