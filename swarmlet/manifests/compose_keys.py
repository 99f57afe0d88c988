"""Which keys Compose knows, so that a misspelt one is told instead of left out. Pure.

The keys are those of the Compose Specification and of its earlier forms. One that is like none of them may be
of a newer form: it is left out with a warning, as others without a counterpart are.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose_values import parts_of
from swarmlet.manifests.document import Fault, Value

_TOP: Final = "configs include models name networks secrets services version volumes"
_SERVICE: Final = """
    annotations attach blkio_config build cap_add cap_drop cgroup cgroup_parent command configs
    container_name cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares
    cpus cpuset credential_spec depends_on deploy develop device_cgroup_rules devices dns dns_opt
    dns_search domainname driver_opts entrypoint env_file environment expose extends external_links
    extra_hosts gpus group_add healthcheck hostname image init ipc isolation label_file labels links
    log_driver log_opt logging mac_address mem_limit mem_reservation mem_swappiness memswap_limit models
    net network_mode networks oom_kill_disable oom_score_adj pid pids_limit platform ports post_start
    pre_start pre_stop privileged profiles provider pull_policy read_only restart runtime scale secrets
    security_opt shm_size stdin_open stop_grace_period stop_signal storage_opt sysctls tmpfs tty ulimits
    use_api_socket user userns_mode uts version volume_driver volumes volumes_from working_dir
"""
#: The keys of the maps in a service, by where each is.
_INSIDE: Final[Mapping[str, str]] = {
    "healthcheck": "disable interval retries start_interval start_period test timeout",
    "deploy": (
        "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config"
    ),
    "deploy.placement": "constraints max_replicas_per_node preferences",
    "deploy.resources": "limits reservations",
    "deploy.resources.limits": "cpus memory pids",
    "deploy.resources.reservations": "cpus devices generic_resources memory",
    "deploy.restart_policy": "condition delay max_attempts window",
    "deploy.update_config": "delay failure_action max_failure_ratio monitor order parallelism",
}
#: What is called otherwise elsewhere.
_MEANT: Final[Mapping[str, str]] = {
    "args": "command",
    "cmd": "command",
    "cpu": "cpus",
    "env": "environment",
    "health": "healthcheck",
    "memory": "mem_limit",
    "replicas": "deploy: {replicas: 2}",
}
#: How like a key has to be: it is refused for that.
_LIKE: Final = 0.75


def misspelt(root: Value) -> Iterator[Fault]:
    """Yield a fault for each key that Compose does not know and that is like one that it does."""
    yield from _judged(root, _TOP, {})
    for service in parts_of(parts_of(root).get("services")).values():
        yield from _judged(service, _SERVICE, _MEANT)
        for place, names in _INSIDE.items():
            inner: Value | None = service
            for name in place.split("."):
                inner = parts_of(inner).get(name)
            yield from _judged(inner, names, {})


def _judged(value: Value | None, known: str, meant: Mapping[str, str]) -> Iterator[Fault]:
    names = known.split()
    for name, value_of_key in parts_of(value).items():
        if name in names or name.startswith("x-"):
            continue
        near = meant.get(name) or next(iter(difflib.get_close_matches(name[:60], names, 1, _LIKE)), None)
        if near is not None:
            yield value_of_key.fault(f"Compose has no such key; did you mean {near}?")
