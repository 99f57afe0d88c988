"""The app of a journey: a store of numbered records, and what stands before it or writes to it. Pure.

The same BusyBox scripts run as containers and as processes.
"""

from __future__ import annotations

from typing import Any

from tests.integration.journeys.plan import Journey

NAME, PORT, DOMAIN, IMAGE, SETTING = "shop", 8080, "shop.local", "shell:latest", "colour=green"
SECRET_NAME, SECRET, VARIABLE = "shop.db.password", "planted-secret-77", "planted-variable-88"
#: Behind a front proxy the app has a public name, and lets in one visitor, whom the proxy's headers name.
PUBLIC = {"name": "shop.example.com", "from": ["203.0.113.9"]}
FORWARDED = {"Host": PUBLIC["name"], "X-Forwarded-For": "203.0.113.9", "X-Forwarded-Proto": "https"}
#: Seconds for a new version to work. With the default, a journey would take more than ten minutes.
DEADLINE_S = 50

#: Answers with its version, its start, its setting, the state of its pages, and all records.
_ANSWER = r"""
read -r _ path _ || exit
while read -r line && [ ${#line} -gt 1 ]; do :; done
[ "$MODE" != turns-unhealthy ] || [ $(date +%s) -lt $SICK_AT ] || exit
case $path in /add/*) echo "${path#/add/}" >>$DATA/records ;; esac
pages=$(md5sum <$DATA/pages | cut -c1-32):$(stat -c %s:%h $DATA/pages)
body=$(echo $VERSION $START $(cat $CONF 2>/dev/null || echo -) $pages $(cat $DATA/records))
printf 'HTTP/1.0 200 OK\r\nContent-Length: %s\r\n\r\n%s' ${#body} "$body"
"""
#: Its pages are like those of a database: data, zeros, a hole, and a second link.
_STORE = r"""
export VERSION=$1 MODE=$2 DATA=$3 CONF=$4 START=$(date +%s).$RANDOM SICK_AT=$(($(date +%s) + 5))
rm -f sick; mkdir -p $DATA; touch $DATA/records
[ -e $DATA/pages ] || {
  { head -c 300000 /dev/urandom; head -c 900000 /dev/zero; echo end; } >$DATA/draft
  truncate -s 3000000 $DATA/draft && ln $DATA/draft $DATA/link && mv $DATA/draft $DATA/pages
}
case $MODE in
  exits-at-once) exit 1 ;;
  never-listens) exec sleep 9999 ;;
  turns-unhealthy) (sleep 5; touch sick) & ;;
esac
nc -ll -p ${SWARM_PORT:-8000} -e /bin/busybox sh -c "$5" &
trap "kill $!; exit 0" TERM
[ $MODE != exits-later ] || { sleep 30 & wait $!; exit 1; }
wait
"""
_CHECK = '[ ! -e sick ] || { echo "cannot connect to db://app:$PASSWORD@db?token=$TOKEN"; exit 1; }'
_FRONT = """
store=$(echo "${SWARM_SERVICE_STORE:-store:8000}" | tr : " ")
exec nc -ll -p ${SWARM_PORT:-8000} -e /bin/busybox nc $store
"""
_JOB = '[ "$2" = good ] && wget -qO /dev/null "http://$SWARM_SERVICE_STORE/add/tick-$1-$(date +%s)"'
#: Starts its arguments, for the kind of work that is a Python script.
SCRIPT = "import os, sys\nos.execv(sys.argv[1], sys.argv[1:])\n"


def subject_of(journey: Journey) -> str:
    """Return the workload that updates change."""
    return "job" if journey.work == "schedule" else "store"


def document(
    journey: Journey, version: int = 1, mode: str = "good", *, is_whole: bool = True
) -> dict[str, Any]:
    """Return the deploy file; unless it ``is_whole`` without what needs a second node."""
    of_store = (version, mode) if subject_of(journey) == "store" else (1, "good")
    workloads = {"store": _store(journey, *of_store, is_whole=is_whole)}
    is_apart = journey.layout == "spread"
    if (journey.reach == "name" or is_apart) and (is_whole or not is_apart):
        workloads["front"] = _workload(journey, _FRONT, node="left" if is_apart else "")
    if journey.work == "schedule":
        workloads["job"] = _workload(journey, _JOB, str(version), mode) | {
            "mode": "cron",
            "schedule": "* * * * *",
        }
    if journey.work == "setup":
        migration = "sleep 1; exit 3" if mode == "setup-fails" else "sleep 1"
        workloads["prepare"] = _workload(journey, migration) | {"mode": "batch"}
        workloads["store"]["together"] = {"after": {"prepare": "succeeded"}}
    if entry := workloads.get("front" if journey.reach == "name" else "store"):
        port = {"port": 8000} if journey.has_containers else {}
        domain = PUBLIC if journey.reach == "front-proxy" else DOMAIN
        entry |= {"domain": domain} if journey.has_domain else {"ports": [{"publish": PORT, **port}]}
    is_together = journey.has_containers and journey.layout in {"one-node", "pinned"}
    shared: dict[str, Any] = {"together": True} if is_together else {}
    if journey.action == "restore-after-failure":  # each version has another schedule, and none comes due
        shared["backup"] = {"schedule": f"{version} 4 29 2 *", "folder": "backups"}
    return {"app": NAME, "workloads": workloads, **shared}


def _store(journey: Journey, version: int, mode: str, *, is_whole: bool) -> dict[str, Any]:
    root = "/" if journey.has_containers else "./"
    data = f"{root}data" if journey.keeps_records else "/tmp/data" if journey.has_containers else "data"
    words = str(version), mode, data, f"{root}app.conf", _ANSWER
    script = "mount -t tmpfs none /dev/shm || exit 9" * (journey.work == "privileged") + _STORE
    store = _workload(journey, script, *words, node="right" if journey.layout == "pinned" else "")
    store |= {
        "replicas": 2 if journey.layout == "two-replicas" and is_whole else 1,
        "env": {"TOKEN": VARIABLE},
        "health": {"command": ["/bin/busybox", "sh", "-c", _CHECK], "every": "3s"},
        "update": {"deadline": f"{DEADLINE_S}s"},
        **({} if journey.user == "restricted" else {"secret_env": {"PASSWORD": SECRET_NAME}}),
    }
    if mode == "misspelt":
        store["command"][0] = "/bin/busybocks"
    if journey.has_containers:
        host = {"host": {"privileged": True}} if journey.work == "privileged" else {}
        store["container"] = {"directory": "/tmp", **host}
    elif journey.reach == "name" and journey.action not in {"scale", "restore-as"}:  # one on each node
        store["port"] = 8000
    if journey.work == "script":
        store |= {"kind": "python", "source": "./start.py", "command": ["start.py", *store["command"]]}
    kept = {
        "volume": {"volumes": [{"name": "data", "path": "/data"}]},
        "file": {"files": {f"{root}app.conf".removeprefix("./"): {"content": SETTING}}},
        "host-folder": {"folders": ["shared:/data"]},
    }
    return store | kept.get(journey.data, {})


def _workload(journey: Journey, script: str, *words: str, node: str = "") -> dict[str, Any]:
    constraints = ["label.room==lab", *([f"name=={node}"] if node else [])]
    kind = {"image": IMAGE, "port": 8000} if journey.has_containers else {"kind": "process"}
    return {**kind, "command": ["/bin/busybox", "sh", "-c", script, "sh", *words], "constraints": constraints}
