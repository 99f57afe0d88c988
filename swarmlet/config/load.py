"""Reads the settings from the environment and configuration files. Has no rules: ``resolve.py`` decides."""
# ruff: noqa: PTH100, PTH110, PTH111, PTH112, PTH123 - pathlib costs milliseconds at every start

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import Generic, NamedTuple, TypeVar

import msgspec

from swarmlet import decoding
from swarmlet.config import cluster_settings, node_settings, service_settings
from swarmlet.config.check import (
    Environment,
    complete_address,
    default_data_dir,
    port_clashes,
    tls_problems,
    warnings_without_effect,
)
from swarmlet.config.node_settings import Setting
from swarmlet.config.resolve import (
    Origin,
    Problem,
    Resolution,
    Source,
    from_environment,
    from_flags,
    from_table,
    resolve,
)
from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, value_of
from swarmlet.errors import Code, error
from swarmlet.system.similar_names import similar_file

Settings = TypeVar("Settings", bound=msgspec.Struct)

#: Variables of other programs that this program may read through :func:`outside`.
OUTSIDE = frozenset(
    {
        "NO_COLOR",
        "TERM",
        "LANG",
        "COLUMNS",
        "NOTIFY_SOCKET",
        "WATCHDOG_USEC",
        "WATCHDOG_PID",
        "SUDO_USER",
        "DOAS_USER",
        "USER",
        "PATH",
        "SSH_AUTH_SOCK",
        "DBUS_SESSION_BUS_ADDRESS",
        "DISPLAY",
        "TZ",
    }
)

#: Variables that choose the cluster of a command, and are no settings of that cluster.
CHOICES = frozenset({"STRATOSWARM_CONTEXT", "STRATOSWARM_ACCESS", "STRATOSWARM_ACCESS_FILE"})


class Program(NamedTuple, Generic[Settings]):
    """The settings of a program: their table, their sources, and the type of the result."""

    name: str
    prefix: str
    keys: tuple[Setting, ...]
    default_file: str
    settings: type[Settings]
    complete: Callable[[dict[str, object]], tuple[Problem, ...]]
    #: The command that lists the settings.
    look: str


class Loaded(NamedTuple, Generic[Settings]):
    """Checked settings, with their origins and warnings."""

    config: Settings
    origins: dict[str, Origin]
    warnings: tuple[str, ...]

    def chosen(self, field: str) -> bool:
        """Return whether the value was chosen, rather than the default."""
        return self.origins[field].kind != "default"


def _complete_node(values: dict[str, object]) -> tuple[Problem, ...]:
    cluster, port = values.get("cluster"), values.get("discovery_port")
    if isinstance(cluster, str) and isinstance(port, int):
        values["cluster"] = complete_address(cluster, port)
    return port_clashes(values, "api_port", "metrics_port", node_settings.PREFIX)


def _complete_cluster(values: dict[str, object]) -> tuple[Problem, ...]:
    advertised, port = values.get("advertise"), values.get("port")
    if isinstance(advertised, tuple) and isinstance(port, int):
        # A token holds each address once.
        values["advertise"] = tuple(
            {complete_address(address, port): address for address in advertised}.values()
        )
    return port_clashes(values, "port", "second_port", cluster_settings.PREFIX)


NODE: Program[node_settings.Config] = Program(
    "swarmlet",
    node_settings.PREFIX,
    node_settings.SETTINGS,
    node_settings.DEFAULT_FILE,
    node_settings.Config,
    _complete_node,
    "swarmlet config show --origin",
)
CLUSTER: Program[cluster_settings.ClusterConfig] = Program(
    "stratoswarm",
    cluster_settings.PREFIX,
    cluster_settings.SETTINGS,
    cluster_settings.DEFAULT_FILE,
    cluster_settings.ClusterConfig,
    _complete_cluster,
    "stratoswarm cluster start --help  lists every setting and its valid values",
)


def load(
    program: Program[Settings],
    flags: Mapping[str, str | None] | None = None,
    config_file: str | None = None,
    environ: Mapping[str, str] | None = None,
) -> Loaded[Settings]:
    """Return the checked settings of ``program``.

    Args:
        program: :data:`NODE` or :data:`CLUSTER`.
        flags: The text of each given flag, by field.
        config_file: The file named by ``--config``; it must exist. Without it the default file is read if it
            exists.
        environ: The environment; by default that of this process.

    Raises:
        ConfigError: ``SWL-401``, which lists all problems at once.
    """
    resolution = _gather(program, flags, config_file, environ)
    if resolution.problems:
        lines = "".join(f"\n  {problem}" for problem in resolution.problems)
        raise error(Code.CONFIG, count=str(len(resolution.problems)), problems=lines, look=program.look)
    return Loaded(
        decoding.convert(resolution.values, program.settings), resolution.origins, resolution.warnings
    )


def examine(
    program: Program[Settings],
    flags: Mapping[str, str | None] | None = None,
    config_file: str | None = None,
    environ: Mapping[str, str] | None = None,
) -> Resolution:
    """Return all settings and their problems without raising, so that ``config show`` can show invalid ones.

    The result includes problems that would otherwise appear only when connecting to the cluster.
    """
    resolution = _gather(program, flags, config_file, environ)
    return resolution._replace(problems=resolution.problems + tls_problems(resolution.values, program.prefix))


def _gather(
    program: Program[Settings],
    flags: Mapping[str, str | None] | None,
    config_file: str | None,
    environ: Mapping[str, str] | None,
) -> Resolution:
    variables = os.environ if environ is None else environ
    sources = [
        from_flags(program.keys, flags or {}),
        from_environment(program.keys, program.prefix, _settings_of(variables)),
        read_file(program, config_file),
    ]
    place = find_place(variables)
    of_service = service_settings.read(program.name, None if place.is_root else place.home)
    defaults = {
        "data_dir": of_service.get(f"{program.prefix}DATA_DIR") or default_data_dir(program.name, place)
    }
    resolution = resolve(program.keys, sources, defaults)
    values = dict(resolution.values)
    paths = [key for key in program.keys if key.is_path and key.field in values]
    problems = resolution.problems + tuple(
        _without_home(key, resolution) for key in paths if _is_homeless(values[key.field])
    )
    values |= {key.field: _complete_path(values[key.field]) for key in paths}
    problems += program.complete(values)
    return Resolution(
        values, resolution.origins, problems, resolution.warnings + warnings_without_effect(values)
    )


def as_variables(
    program: Program[Settings], flags: Mapping[str, str | None], environ: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return the settings of flags and environment as variables, with paths from the root on."""
    variables = os.environ if environ is None else environ
    texts = (
        from_environment(program.keys, program.prefix, variables).texts
        | from_flags(program.keys, flags).texts
    )
    given = {}
    for key in program.keys:
        if key.field in texts:
            text = texts[key.field].text
            if key.is_path:
                paths = text.split(",") if key.field.endswith("_dirs") else [text]
                text = ",".join(str(_complete_path(path.strip())) for path in paths)
            given[program.prefix + key.field.upper()] = text
    return given


def _settings_of(variables: Mapping[str, str]) -> Mapping[str, str]:
    return {name: text for name, text in variables.items() if name not in CHOICES}


def _is_homeless(value: object) -> bool:
    """Return whether a path, or one of several, begins with ``~`` and its home is unknown."""
    if isinstance(value, tuple):
        return any(map(_is_homeless, value))
    return isinstance(value, str) and os.path.expanduser(value).startswith("~")


def _without_home(key: Setting, resolution: Resolution) -> Problem:
    hint = "that home directory does not exist on this machine: use the full path"
    origin = resolution.origins[key.field]
    return Problem(
        origin.name, str(resolution.values[key.field]), origin.kind, f"must be {key.parser.accepts}", hint
    )


def _complete_path(value: object) -> object:
    """Return a path, or several, from the root on; ``-`` and missing values stay as they are."""
    if isinstance(value, tuple):
        return tuple(map(_complete_path, value))
    return os.path.abspath(os.path.expanduser(value)) if isinstance(value, str) and value != "-" else value


def read_file(program: Program[Settings], config_file: str | None) -> Source:
    """Return the settings in the configuration file; none when only the default was wanted and is missing."""
    path = os.path.expanduser(config_file or program.default_file)  # a shell leaves the ~ in --config=~/FILE
    try:
        with open(path, "rb") as file:
            from swarmlet.config.file_parser import read_table  # noqa: PLC0415 - most have no such file

            table = read_table(file.read(MOST_BYTES + 1))
    except (FileNotFoundError, NotADirectoryError):
        similar = similar_file(path)
        if config_file is None:
            warning = f"{similar} is ignored: the configuration file must be {path}, in TOML format"
            return Source("file", {}, warnings=(warning,) if similar else ())
        reason = "this file does not exist" + (f"; did you mean {similar}?" if similar else "")
    except OSError as fault:
        reason = f"this file cannot be read ({fault.strerror})"
    except ValueError as fault:
        reason = f"this file {fault}"
    else:
        return from_table(program.keys, program.prefix, table, path)
    return Source("file", {}, (Problem("--config", path, "file", reason),))


def find_place(environ: Mapping[str, str]) -> Environment:
    """Return the properties of this process's environment."""
    home = os.path.expanduser("~")
    return Environment(
        has_data=os.path.isdir("/data"),
        in_container=in_container(environ),
        is_root=os.geteuid() == 0,
        home=_cleaned(environ, "HOME") or (home if home != "~" else None),
        state_home=_cleaned(environ, "XDG_STATE_HOME"),
    )


def in_container(environ: Mapping[str, str] | None = None) -> bool:
    """Return whether this process runs in a container, by the marks of Docker, Podman or Kubernetes."""
    variables = os.environ if environ is None else environ
    if variables.get("container") or variables.get("KUBERNETES_SERVICE_HOST"):
        return True
    if os.path.exists("/run/.containerenv"):
        return True
    if not os.path.exists("/.dockerenv"):
        return False
    from swarmlet.model.mounts import has_own_disk  # noqa: PLC0415 - for Docker alone
    from swarmlet.system.permissions import mountinfo  # noqa: PLC0415

    return not has_own_disk(mountinfo())


def move_home(directory: str) -> None:
    """Make ``directory`` the home of this process, after it changed to another user."""
    from swarmlet.system.privilege import home_variables  # noqa: PLC0415 - few commands change the user

    os.environ.update(home_variables(os.environ, directory))


def proxy_variables(environ: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the variables that name a proxy for HTTPS and its exceptions; none if there is no proxy."""
    variables = os.environ if environ is None else environ
    names = "https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY"
    found = {name: variables[name] for name in names if variables.get(name)}
    return found if found.keys() & names[:2] else {}


def foreign_variable(name: str) -> str | None:
    """Return a variable of another program's protocol, such as ``NO_COLOR`` or ``NOTIFY_SOCKET``."""
    if name not in OUTSIDE:
        raise KeyError(name)
    return _cleaned(os.environ, name)


def _cleaned(environ: Mapping[str, str], name: str) -> str | None:
    """Return another program's variable without quotation marks and comments, which files may leave there."""
    text = environ.get(name)
    try:
        return text and value_of(text)
    except UnclearError:
        return text
