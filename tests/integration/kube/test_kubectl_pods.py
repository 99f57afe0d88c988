"""What a pod is called, runs as and shows, on a real engine."""

from __future__ import annotations

import pytest

from tests.fakes.images import shell_image
from tests.fakes.waiting import eventually
from tests.integration.kube.test_sidecars import cluster  # noqa: F401 - a fixture
from tests.integration.kubectl import KubeCluster

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

OBJECTS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      securityContext: {runAsNonRoot: true, fsGroup: 77}
      containers:
      - name: db
        image: IMAGE
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        command: [sh, -c]
        args: ["echo $HOSTNAME $POD $(POD) $(id -u) $(id -G) >/tmp/index.html; exec httpd -f -p 7000 -h /tmp"]
        livenessProbe: {tcpSocket: {port: 7000}, periodSeconds: 1, timeoutSeconds: 20, failureThreshold: 60}
        readinessProbe: {exec: {command: [test, -f, /tmp/go]}, periodSeconds: 1, timeoutSeconds: 20}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 7000}]}
---
apiVersion: v1
kind: Pod
metadata: {name: slow}
spec:
  terminationGracePeriodSeconds: 0
  initContainers:
  - {name: first, image: IMAGE, command: [sh, -c, "echo one; echo two; echo $HOSTNAME $(id -u)"]}
  - {name: second, image: IMAGE, command: [sh, -c, "while echo waits; do sleep 1; done"]}
  containers: [{name: main, image: IMAGE, command: [sleep, "600"]}]
"""


def test_pods_have_their_names_and_users_and_are_ready_by_their_readiness_probe(
    cluster: KubeCluster,  # noqa: F811
) -> None:
    kubectl = cluster.kubectl()

    def wait_for(*rows: str) -> None:
        def pods() -> list[str]:
            return [" ".join(line.split()[:3]) for line in kubectl("get", "pods").splitlines()[1:]]

        eventually(lambda: pods() == list(rows), ", ".join(rows), deadline_s=90)

    def page() -> str:
        return kubectl.run("exec", "db-0", "--", "wget", "-qO-", "db-1.db.default.svc:7000").stdout

    with shell_image() as image:
        kubectl("apply", "-f", "-", stdin=OBJECTS.replace("IMAGE", image))
        wait_for("db-0 0/1 Running", "db-1 0/1 Running", "slow 0/1 Init:1/2")
        eventually(
            lambda: page() == "db-1 db-1 db-1 65534 65534 77\n", "the page of the other pod", deadline_s=60
        )
        kubectl("exec", "db-1", "--", "touch", "/tmp/go")
        wait_for("db-0 0/1 Running", "db-1 1/1 Running", "slow 0/1 Init:1/2")
        assert kubectl("logs", "slow", "-c", "first", "--tail", "2") == "two\nslow 0\n"
        log = cluster.world.directory / "followed.log"
        with kubectl.started("logs", "slow", "-c", "second", "--tail", "1", "-f", log=log):
            eventually(lambda: log.read_text().count("waits") > 2, "later lines of the step", deadline_s=60)
        kubectl("delete", "statefulset/db", "pod/slow")
        wait_for()


SCRATCH = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  template:
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: cache, emptyDir: {}}]
      containers:
      - name: main
        image: IMAGE
        securityContext: {capabilities: {drop: [ALL]}}
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        command: [sh, -c, "echo $NODE >>/data/runs; exec sleep 600"]
        volumeMounts: [{name: cache, mountPath: /data}]
        livenessProbe: {exec: {command: [test, "!", -f, /tmp/ill]}, periodSeconds: 1, timeoutSeconds: 20}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: more}, data: {b: two}}
---
apiVersion: v1
kind: Pod
metadata: {name: parts}
spec:
  terminationGracePeriodSeconds: 0
  securityContext: {runAsUser: 1200}
  volumes: [{name: work, emptyDir: {}}, {name: more, configMap: {name: more}}]
  initContainers:
  - name: fill
    image: IMAGE
    command: [cp, -r, /home/app, /work/conf]
    volumeMounts: [{name: work, mountPath: /work}]
  containers:
  - name: main
    image: IMAGE
    command: [sh, -ec, "touch /new/a /conf/c; echo one >>/conf/settings; exec sleep 600"]
    securityContext: {readOnlyRootFilesystem: true}
    volumeMounts:
    - {name: work, mountPath: /conf, subPath: conf}
    - {name: work, mountPath: /new, subPath: new}
    - {name: more, mountPath: /conf/b, subPath: b}
"""


def test_an_empty_dir_lasts_as_long_as_its_pod_and_init_containers_fill_its_folders(
    cluster: KubeCluster,  # noqa: F811
) -> None:
    kubectl = cluster.kubectl()

    def wait_for(text: str, pod: str, *files: str) -> None:
        eventually(lambda: kubectl.run("exec", pod, "--", "cat", *files).stdout == text, text, deadline_s=60)

    def container_id() -> object:
        return kubectl.json("get", "pod/cache-0")["status"]["containerStatuses"][0]["containerID"]

    with shell_image() as image:
        kubectl("apply", "-f", "-", stdin=SCRATCH.replace("IMAGE", image))
        wait_for("pi\n", "cache-0", "/data/runs")
        first = container_id()
        assert "CapEff:\t0000000000000000" in kubectl("exec", "cache-0", "--", "cat", "/proc/self/status")
        kubectl(
            "exec", "cache-0", "--", "sh", "-ec", "head -c 70000000 /dev/zero >/data/large; touch /tmp/ill"
        )
        wait_for("colour = green\none\ntwo", "parts", "/conf/settings", "/conf/b")
        assert "use  kubectl exec" in kubectl.run("debug", "parts", "--image", image).stderr
        wait_for("pi\npi\n", "cache-0", "/data/runs")
        assert "the probe of main: health check failed" in kubectl("describe", "pod/cache-0")
        assert container_id() != first
        kubectl("delete", "pod/cache-0")
        wait_for("pi\n", "cache-0", "/data/runs")
        kubectl("delete", "statefulset/cache", "pod/parts")
