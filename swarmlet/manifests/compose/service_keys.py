"""Has one row for each key of a Compose service, from which the readers derive their tables. Pure.

The keys are those of the Compose Specification and of its earlier forms, and our extensions.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Final, NamedTuple

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.document import Value
from swarmlet.manifests.losses import Loss


class Form(Enum):
    """How a key's value is written. That decides what counts as not set, and how two files are merged."""

    PLAIN = auto()
    SWITCH = auto()  # true or false
    AMOUNT = auto()  # a number or a size, where 0 means "not set"
    COMMAND = auto()  # a string or a list, which a later file replaces
    LIST = auto()
    STRINGS = auto()  # one string, or a list of strings
    PAIRS = auto()  # a map, or a list of NAME=VALUE
    NAMES = auto()  # a map by names, or a list of names


class Key(NamedTuple):
    """One key. Without ``to``, ``method`` or ``silent`` it is refused, or ignored with a warning.

    Attributes:
        name: Its name.
        form: How its value is written.
        to: The field of a deploy file that gets the value as it is.
        method: The method of ``Service`` that converts the value.
        silent: Whether it changes nothing here, or is read together with other keys.
        flags: The options of ``docker run`` that have the same value.
        optional: Whether ``deploy --without`` may leave out its refused values; many programs run without.
        ignored: The row for a key that cannot be applied, if there is more to say than that.
    """

    name: str
    form: Form = Form.PLAIN
    to: str = ""
    method: str = ""
    silent: bool = False
    flags: str = ""
    optional: bool = False
    ignored: Difference | None = None


_ROWS: Final = (
    Key("annotations", Form.PAIRS, silent=True),
    Key("attach", silent=True),
    Key("blkio_config", ignored=Difference.DISKS),
    Key("build", method="_on_build"),
    Key("cap_add", Form.LIST, method="_on_cap_add", flags="cap-add", optional=True),
    Key("cap_drop", Form.LIST, silent=True, flags="cap-drop"),
    Key("cgroup", method="_on_namespace", flags="cgroupns", optional=True),
    Key("cgroup_parent", flags="cgroup-parent", optional=True, ignored=Difference.DISKS),
    Key("command", Form.COMMAND, to="command"),
    Key("configs", method="_on_configs"),
    Key("container_name", method="_on_container_name", flags="name"),
    Key("cpu_count", Form.AMOUNT, ignored=Difference.PROCESSORS),
    Key("cpu_percent", Form.AMOUNT, ignored=Difference.PROCESSORS),
    Key("cpu_period", Form.AMOUNT, flags="cpu-period", ignored=Difference.PROCESSORS),
    Key("cpu_quota", Form.AMOUNT, flags="cpu-quota", ignored=Difference.PROCESSORS),
    Key("cpu_rt_period", Form.AMOUNT, ignored=Difference.PROCESSORS),
    Key("cpu_rt_runtime", Form.AMOUNT, ignored=Difference.PROCESSORS),
    Key("cpu_shares", Form.AMOUNT, flags="cpu-shares", ignored=Difference.PROCESSORS),
    Key("cpus", Form.AMOUNT, method="_on_cpus", flags="cpus"),
    Key("cpuset", flags="cpuset-cpus", ignored=Difference.PROCESSORS),
    Key("credential_spec", optional=True, ignored=Difference.SANDBOX),
    Key("depends_on", Form.NAMES, method="_on_depends_on"),
    Key("deploy", method="_on_deploy"),
    Key("develop", silent=True),
    Key(
        "device_cgroup_rules",
        Form.LIST,
        method="_on_device_cgroup_rules",
        flags="device-cgroup-rule",
        optional=True,
    ),
    Key("devices", Form.LIST, method="_on_devices", flags="device", optional=True),
    Key("dns", Form.STRINGS, method="_on_list", flags="dns", optional=True),
    Key("dns_opt", Form.STRINGS, method="_on_list", flags="dns-opt dns-option", optional=True),
    Key("dns_search", Form.STRINGS, method="_on_list", flags="dns-search", optional=True),
    Key("domainname", to="container.domain", flags="domainname"),
    Key("driver_opts"),
    Key("entrypoint", Form.COMMAND, method="_on_entrypoint"),
    Key("env_file", Form.STRINGS, silent=True, flags="env-file"),
    Key("environment", Form.PAIRS, silent=True, flags="env"),
    Key("expose", Form.LIST, method="_on_expose", flags="expose"),
    Key("extends", silent=True),
    Key("external_links", Form.LIST, flags="link", ignored=Difference.EXTERNAL_LINKS),
    Key("extra_hosts", Form.LIST, method="_on_extra_hosts", flags="add-host"),
    Key("gpus", method="_on_gpus", optional=True),
    Key("group_add", Form.LIST, method="_on_list", flags="group-add", optional=True),
    Key("healthcheck", method="_on_healthcheck"),
    Key("hostname", method="_on_hostname", flags="hostname"),
    Key("image", to="image"),
    Key("init", Form.SWITCH, to="container.init", flags="init"),
    Key("ipc", method="_on_namespace", flags="ipc", optional=True),
    Key("isolation", method="_on_runtime", ignored=Difference.SANDBOX),
    Key("label_file", Form.STRINGS, silent=True),
    Key("labels", Form.PAIRS, silent=True, flags="label"),
    Key("links", method="_on_links"),
    Key("log_driver"),
    Key("log_opt"),
    Key("logging", method="_on_logging"),
    Key("mac_address", flags="mac-address", ignored=Difference.ADDRESS),
    Key("mem_limit", Form.AMOUNT, method="_on_mem_limit", flags="memory"),
    Key("mem_reservation", Form.AMOUNT, flags="memory-reservation", ignored=Difference.RESERVES),
    Key("mem_swappiness", Form.AMOUNT, flags="memory-swappiness", ignored=Difference.SWAP),
    Key("memswap_limit", Form.AMOUNT, flags="memory-swap", ignored=Difference.SWAP),
    Key("models", Form.NAMES, ignored=Difference.PLUGINS),
    Key("net"),
    Key("network_mode", method="_on_network_mode", optional=True),
    Key("networks", Form.NAMES, method="_on_networks"),
    Key("oom_kill_disable", Form.SWITCH, flags="oom-kill-disable", ignored=Difference.SWAP),
    Key("oom_score_adj", Form.AMOUNT, flags="oom-score-adj", ignored=Difference.SWAP),
    Key("pid", method="_on_namespace", flags="pid", optional=True),
    Key("pids_limit", method="_on_pids_limit", flags="pids-limit"),
    Key("platform", method="_on_platform", flags="platform"),
    Key("ports", Form.LIST, method="_on_ports", flags="publish"),
    Key("post_start", method="_on_hooks", optional=True),
    Key("pre_start", method="_on_pre_start"),
    Key("pre_stop", method="_on_hooks", optional=True),
    Key("privileged", Form.SWITCH, method="_on_privileged", flags="privileged", optional=True),
    Key("profiles", Form.STRINGS, silent=True),
    Key("provider", ignored=Difference.PLUGINS),
    Key("pull_policy", method="_on_pull_policy", flags="pull"),
    Key("pull_refresh_after", ignored=Difference.REFRESH),
    Key("read_only", Form.SWITCH, to="container.read_only", flags="read-only"),
    Key("restart", method="_on_restart", flags="restart"),
    Key("runtime", method="_on_runtime", flags="runtime", optional=True, ignored=Difference.SANDBOX),
    Key("scale", to="replicas"),
    Key("secrets", method="_on_secrets"),
    Key("security_opt", Form.LIST, method="_on_security_opt", flags="security-opt", optional=True),
    Key("shm_size", Form.AMOUNT, method="_on_shm_size", flags="shm-size"),
    Key("stdin_open", Form.SWITCH, to="container.stdin", flags="interactive"),
    Key("stop_grace_period", method="_on_stop_grace_period"),
    Key("stop_signal", to="stop_signal", flags="stop-signal"),
    Key("storage_opt", ignored=Difference.DISKS),
    Key("sysctls", Form.PAIRS, method="_on_sysctls", flags="sysctl", optional=True),
    Key("tmpfs", Form.STRINGS, method="_on_tmpfs", flags="tmpfs"),
    Key("tty", Form.SWITCH, method="_on_tty", flags="tty"),
    Key("ulimits", method="_on_ulimits"),
    Key("use_api_socket", Form.SWITCH, optional=True, ignored=Difference.PLUGINS),
    Key("user", to="user", flags="user"),
    Key("userns_mode", method="_on_namespace", flags="userns", optional=True),
    Key("uts", method="_on_namespace", flags="uts", optional=True),
    Key("version", silent=True),
    Key("volume_driver"),
    Key("volumes", Form.LIST, method="_on_volumes", flags="volume", optional=True),
    Key("volumes_from", method="_on_volumes_from"),
    Key("working_dir", to="container.directory", flags="workdir"),
    Key("x-backup", to="backup"),
    Key("x-cloud_metadata", to="cloud_metadata"),
    Key("x-privileges", to="privileges"),
    Key("x-domain", silent=True),
    Key("x-domains", silent=True),
    Key("x-fleet", method="_on_fleet"),
    Key("x-health", to="health"),
    Key("x-logs", to="logs"),
    Key("x-proxy_protocol", silent=True),
    Key("x-proxy-protocol", silent=True),
    Key("x-public", silent=True),
    Key("x-secret_env", to="secret_env"),
)
KEYS: Final = {key.name: key for key in _ROWS}


def with_form(form: Form) -> frozenset[str]:
    """Return the names of the keys with a form."""
    return frozenset(key.name for key in _ROWS if key.form is form)


def flags_for(*forms: Form) -> dict[str, str]:
    """Return the options of ``docker run`` for the keys with some forms, each with its key."""
    return {flag: key.name for key in _ROWS if key.form in forms for flag in key.flags.split()}


def keys_of(row: Difference) -> tuple[str, ...]:
    """Return all keys that a difference is about; none if it holds for every service."""
    return (*(key.name for key in _ROWS if key.ignored is row), *row.keys)


_BY_KEY: Final = {key: row for row in Difference if not row.case for key in keys_of(row)}


def unkept(value: Value) -> Loss | None:
    """Return the warning about a key that is ignored, unless nobody would have to act on it."""
    names = value.path.split(".")
    row = _BY_KEY.get(".".join(names[-2:])) or _BY_KEY.get(names[-1])
    if row is Difference.RESERVES:
        return None
    return row.at(value) if row else (Difference.DETAIL if names[3:] else Difference.UNKNOWN).at(value)
