"""``make proof ONLY=kubectl``: what people type, with the old and the newest kubectl, on two nodes."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.kubectl import VERSIONS, Kubectl, kube_cluster

pytestmark = [
    pytest.mark.proof("kubectl"),
    pytest.mark.timeout(1200),
]

WEB = """
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {greeting: hello}
---
apiVersion: v1
kind: Service
metadata: {name: site}
spec: {type: LoadBalancer, selector: {app: site}, ports: [{name: http, port: PUBLISHED, targetPort: http}]}
---
apiVersion: v1
kind: Pod
metadata: {name: site, labels: {app: site}}
spec:
  nodeName: n1 # the drain of n2 would delete it
  runtimeClassName: swarmlet-process
  containers:
  - name: site
    image: x
    args: [/usr/bin/python3, -m, http.server, "INNER"]
    ports: [{name: http, containerPort: INNER}]
    readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {app: web}}
spec:
  replicas: 2
  minReadySeconds: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      runtimeClassName: swarmlet-process
      terminationGracePeriodSeconds: 1
      containers:
      - name: server
        image: first
        args: [sh, -c, 'echo "$GREETING at $LEVEL"; exec sleep 900']
        env:
        - {name: LEVEL, value: info}
        - {name: GREETING, valueFrom: {configMapKeyRef: {name: settings, key: greeting}}}
        resources: {limits: {memory: 200Mi}}
        readinessProbe: {exec: {command: ["true"]}, periodSeconds: 1}
"""
OTHERS = """
apiVersion: batch/v1
kind: Job
metadata: {name: count}
spec:
  completions: 3
  parallelism: 2
  template: {spec: {PROCESS, restartPolicy: Never, containers: [{name: c, image: x, args: [echo, counted]}]}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: yearly}
spec:
  schedule: 0 4 1 6 *
  jobTemplate: {spec: {template: {spec: {PROCESS, restartPolicy: Never, containers: [SLEEPER]}}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: sensor}
spec:
  selector: {matchLabels: {app: sensor}}
  template: {metadata: {labels: {app: sensor}}, spec: {PROCESS, containers: [SLEEPER]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  minReadySeconds: 1
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {PROCESS, containers: [SLEEPER]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
""".replace("PROCESS", "runtimeClassName: swarmlet-process").replace(
    "SLEEPER", '{name: c, image: x, args: [sleep, "900"]}'
)
#: Lines for a shell in which ``k`` is kubectl, each with a text that it has to print. Each has to end with 0.
STEPS = """
k version => swarmlet
k cluster-info => is running
k api-resources => deployments
k get nodes => n2
k get nodes -o wide => WHY
k describe node n1 => RenewTime
k apply -f web.yaml => deployment.apps/web created
k rollout status deploy/web => successfully
k get pods -o wide => Running
k get pods -l app=web -o name => pod/web-1
k get pods -A --field-selector status.phase=Running --chunk-size=1 => web-1
k get deploy web -o yaml => readyReplicas: 2
k get deploy web -o json => "kind": "Deployment"
k get deploy web -o 'jsonpath={.spec.template.spec.containers[0].name}' => server
k get pods -o custom-columns=WHERE:.spec.nodeName --sort-by=.metadata.name => n1
k describe deploy web => 2/2 replicas
k describe pod web-0 => Scheduled
k apply -f web.yaml => deployment.apps/web unchanged
k logs web-0 => hello at info
k exec web-0 -- echo inside => inside
k exec web-0 -- sh -c 'exit 3'; [ $? = 3 ] => code 3
k cp web.yaml web-0:copy && k cp web-0:copy back && cat back => kind: Service
k wait --for=condition=ready pod/site => condition met
during 'Forwarding' port-forward svc/site $LOCAL:http -- curl -sS --noproxy '*' 127.0.0.1:$LOCAL => listing
during 'hello at' logs -f web-0 -- cat during.log => hello at info
during web-1 get pods -w -- eval 'k scale deploy web --replicas=3; await web-2' => scaled
k scale deploy web --replicas=1 => scaled
k rollout status deploy/web => successfully
k scale deploy web --replicas=2 => scaled
k wait --for=condition=available deploy/web --timeout=90s => condition met
k logs deploy/web --tail=300 => hello
k set env deploy/web LEVEL=debug => updated
k rollout status deploy/web => successfully
k exec deploy/web -- printenv LEVEL => debug
k rollout history deploy/web --revision=1 => info
k rollout undo deploy/web => rolled back
k rollout status deploy/web => successfully
k exec deploy/web -- printenv LEVEL => info
k rollout restart deploy/web => restarted
k rollout status deploy/web => successfully
k set image deploy/web server=second && k get deploy -o wide => second
KUBE_EDITOR='sed -i s/hello/welcome/' k edit configmap settings => edited
k rollout status deploy/web => successfully
k exec deploy/web -- printenv GREETING => welcome
k top nodes => n2
k top pods => web-
k apply -f others.yaml => statefulset.apps/db created
k wait --for=condition=complete job/count --timeout=90s => condition met
k logs job/count => counted
k rollout status daemonset/sensor => successfully
k rollout status statefulset/db => complete
k set env sts/db A=b && k rollout status sts/db && k rollout undo sts/db => rolled back
k rollout history daemonset/sensor => REVISION
k get all,cm,pvc,secret,events => cronjob.batch/yearly
k describe all,cm,pvc,ns,controllerrevisions => yearly
k cordon n2 => cordoned
k uncordon n2 => uncordoned
k label node n2 room=lab --overwrite && k get nodes -l room=lab => n2
k label deploy web tier=front && k annotate deploy web note=x && k get deploy -l tier => web
k create secret generic pw --from-literal=key=tea --dry-run=client -o yaml | k apply -f - => created
k create configmap more --from-literal=a=b && k label cm more set=a && k get cm more -o yaml => a: b
k create namespace shop && k get namespaces => shop
k diff -f web.yaml; [ $? = 1 ] => image: first
sed 's/200Mi/300Mi/; s/true/pwd/' web.yaml | k apply -f - => web configured
k apply --server-side --force-conflicts -f web.yaml => serverside-applied
k rollout status deploy/web => successfully
printf "$SET" old | k apply -f - && printf "$SET" new | k apply --prune -l set=b -f - => old pruned
k delete pod -l app=sensor => deleted
k delete -f others.yaml => deleted
k drain n2 --ignore-daemonsets --force --delete-emptydir-data => node/n2
k uncordon n2 => uncordoned
k auth can-i create pods => yes
k explain pods.spec.containers.livenessProbe => health
k delete -f web.yaml => deleted
k delete secret pw => deleted
k delete namespace shop => deleted
"""
#: ``during TEXT WORDS... -- COMMAND...`` runs a command once kubectl, which runs beside it, printed a text.
FUNCTIONS = """
k() { timeout 40 "$KUBECTL" "$@"; }
await() { for _ in $(seq 300); do grep -q "$1" during.log && return; sleep 0.2; done; cat during.log; false; }
during() {
  local text=$1 words=(); shift
  while [ "$1" != -- ]; do words+=("$1"); shift; done; shift
  : > during.log; "$KUBECTL" "${words[@]}" >> during.log 2>&1 & local beside=$!
  await "$text" && "$@"; local code=$?
  kill $beside; return $code
}
"""


def fault_of(kubectl: Kubectl, folder: Path, line: str, expected: str) -> str:
    """Run one line; return what is wrong with its result."""
    in_set = '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "%s", "labels": {"set": "b"}}}'
    done = subprocess.run(
        ["bash", "-o", "pipefail", "-c", FUNCTIONS + line],
        env={**kubectl.env, "KUBECTL": kubectl.program, "LOCAL": str(free_port()), "SET": in_set},
        cwd=folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        check=False,
    )  # fmt: skip
    is_right = (
        done.returncode == 0 and expected in done.stdout and "error calculating patch" not in done.stdout
    )
    return "" if is_right else f"exit code {done.returncode}, expected {expected!r}: {done.stdout[-600:]}"


@pytest.mark.parametrize("version", VERSIONS)
def test_all_that_people_type_works(tmp_path, version) -> None:
    steps = [tuple(part.strip() for part in line.split(" =>")) for line in STEPS.strip().splitlines()]
    with kube_cluster(tmp_path, "n1", "n2", SWARM_ALLOW_EXEC="true") as cluster:
        kubectl, failed = cluster.kubectl(version), []
        web = WEB.replace("PUBLISHED", str(free_port())).replace("INNER", str(free_port()))
        (tmp_path / "web.yaml").write_text(web)
        (tmp_path / "others.yaml").write_text(OTHERS)
        for line, expected in steps:
            fault = fault_of(kubectl, tmp_path, line, expected)
            print(f"FAILS  {line}\n       {fault}" if fault else f"works  {line}", flush=True)
            failed += [line] if fault else []
        print(f"{version}: {len(steps) - len(failed)} of {len(steps)} work")
        cluster.world.end()
        cluster.world.running.clear()  # their logs would bury the list, and stay in the directory
    assert not failed
