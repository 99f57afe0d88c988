"""Takes the steps of a journey by its front end."""

from __future__ import annotations

from tests.integration.journeys import app
from tests.integration.journeys.cluster import Cluster, Done


def take(cluster: Cluster, step: str, *words: str, as_admin: bool = False) -> Done:
    """Take one step; an administrator who steps in uses the command line."""
    if as_admin or cluster.journey.front == "cli":
        return cluster.command(*_command(cluster, step, *words), is_admin=as_admin)
    if cluster.journey.front == "kubectl":
        return _by_kubectl(cluster, step, *words)
    action = cluster.journey.action
    if step == "backup" and action == "restore-file":  # only the command line writes a file
        return cluster.command(*_command(cluster, step, *words))
    if step == "restore" and action in {"restore-file", "restore-as"}:
        step, words = (
            action,
            (
                str(cluster.home.directory / "backup.tar") if action == "restore-file" else words[0],
                *words[1:],
            ),
        )
    return cluster.script(step, *words)


def look_around(cluster: Cluster) -> list[Done]:
    """Do what every user may do, at any time."""
    if cluster.journey.front == "cli":
        return [cluster.command(*words) for words in (["ps"], ["problems"], ["run", "--wait", "--", "true"])]
    return [cluster.kubectl("get", "all") if cluster.journey.front == "kubectl" else cluster.script("look")]


def _command(cluster: Cluster, step: str, name: str, *more: str) -> list[str]:
    action, file = cluster.journey.action, str(cluster.home.directory / "backup.tar")
    has_file = action == "restore-file" or (action == "restore-as" and cluster.journey.front == "cli")
    place = [file] if has_file else ["--folder", "backups"]
    if step == "recover":
        return ["nodes", "recover", name, "--to", *more, "--yes"]
    if step == "restore":
        source = place if len(place) == 1 else [name, *place]
        how = ["--as", "copy"] if action == "restore-as" else ["--replace"]
        return ["volume", "restore", *source, *how, *(["--to", *more] if more else [])]
    return {
        "deploy": ["deploy", name],
        "use-shared": ["deploy", name, "--use-shared"],
        "revert": ["update", "revert", name],
        "scale": ["scale", "=".join((name, *more))],
        "migrate": ["migrate", name, "--to", *more],
        "stop": ["stop", "--app", name],
        "remove": ["rm", name, "--volumes", "--yes"],
        "start": ["start", name],
        "fetch": ["offsite", "get", name],
        "backup": ["volume", "backup", name, *place],
    }[step]


def _by_kubectl(cluster: Cluster, step: str, name: str, *more: str) -> Done:
    words = {
        "deploy": ["apply", "--filename", name],
        "revert": ["rollout", "undo", "deployment/store"],
        "scale": ["scale", "deployment/store", "--replicas", *more],
        "stop": ["delete", "deployments", "--all"],
    }[step]
    done = cluster.kubectl(*words)
    if done.code != 0 or step == "stop":
        return done
    waited = cluster.kubectl("rollout", "status", "deployment/store", f"--timeout={2 * app.DEADLINE_S}s")
    return Done(waited.code, done.output + waited.output)
