"""Objects of Kubernetes become workloads, wait for other objects, or are refused by path."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Any

import pytest

from swarmlet.manifests.kubernetes.convert import convert_all, deployment
from swarmlet.manifests.kubernetes.names import Key, key_of
from swarmlet.manifests.shared_volumes import sharing_faults
from swarmlet.model.network_spec import MOST_SERVICE_PORTS, MOST_SERVICES, PodNetwork, Service, ServicePort
from swarmlet.model.spec import HealthCheck, Port, Together, Volume
from swarmlet.model.workload import Resources
from swarmlet.model.workload_requests import SubmitRequest
from tests.unit.manifests.kubernetes.objects import Object, converted, made, service, workload

HEADLESS = service("web", spec="clusterIP: None")
CONFIG = made("ConfigMap", "conf", "data: {LEVEL: info, run.sh: 'echo hi'}")
SECRET = made("Secret", "db", "data: {PASSWORD: c2VjcmV0}, stringData: {empty: ''}")
CLAIM = made("PersistentVolumeClaim", "data", "spec: {resources: {requests: {storage: 1Gi}}}")
WITH_CLAIM = {
    "container": "volumeMounts: [{name: v, mountPath: /data}]",
    "pod": "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]",
}
FULL = workload(
    container="""
    command: [run], args: ['--level=$(LEVEL)', '$$(LEVEL)', '$(date)'],
    ports: [{name: http, containerPort: 8000}],
    envFrom: [{configMapRef: {name: conf}}],
    env: [{name: PW, valueFrom: {secretKeyRef: {name: db, key: PASSWORD}}},
          {name: NS, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}],
    resources: {limits: {cpu: 250m, memory: 128Mi}}, securityContext: {runAsUser: 1000, runAsGroup: 5},
    readinessProbe: {httpGet: {path: /ready, port: http}, periodSeconds: 2},
    volumeMounts: [{name: c, mountPath: /etc/run.sh, subPath: run.sh}, {name: s, mountPath: /etc/db},
                   {name: v, mountPath: /data}, {name: e, mountPath: /cache}]""",
    pod="""
    nodeSelector: {kubernetes.io/os: linux, kubernetes.io/arch: arm64, zone: garden},
    initContainers: [{name: fill, image: tool, command: [cp], volumeMounts: [{name: e, mountPath: /out}]}],
    volumes: [{name: c, configMap: {name: conf, defaultMode: 0755}}, {name: s, secret: {secretName: db}},
              {name: v, persistentVolumeClaim: {claimName: data}}, {name: e, emptyDir: {}}]""",
    spec="strategy: {rollingUpdate: {maxUnavailable: 25%}}",
)


def only(first: Object, *others: Object, **options: Any) -> SubmitRequest:
    result = converted(first, *others, **options)
    assert (result.refusals, result.waits) == ((), ())
    (request,) = result.workloads
    return request


def warnings(first: Object, *others: Object, **options: Any) -> str:
    return "\n".join(map(str, converted(first, *others, **options).warnings))


def test_a_pod_template_becomes_the_fields_of_a_workload() -> None:
    web = only(FULL, CONFIG, SECRET, CLAIM)
    assert (web.container.entrypoint, web.command) == (("run",), ("--level=info", "$(LEVEL)", "$(date)"))
    assert web.env == {"LEVEL": "info", "run.sh": "echo hi", "NS": "shop"}
    assert web.secret_env == {"PW": "shop.db.password"}
    assert web.secret_files == {"/etc/db/PASSWORD": "shop.db.password"}
    assert (web.resources, web.user, web.port) == (Resources(0.25, 135), "1000:5", 8000)
    assert web.health == HealthCheck("/ready", port=8000, every_s=2, timeout_s=1, start_s=6, restart=False)
    assert web.constraints == ("arch==arm64", "label.zone==garden")
    assert (web.volumes, web.scratch) == ((Volume("data", "/data", 1074),), ("/cache",))
    assert [(file.path, file.executable) for file in web.files] == [("etc/run.sh", True)]
    assert converted(FULL, CONFIG, SECRET, CLAIM).contents == {web.files[0].digest: b"echo hi"}
    assert [(step.image, step.mounts) for step in web.before] == [("tool", {"/out": "/cache"})]
    assert web.update.max_unavailable == 1, "with a volume the old copy has to end first"


def test_a_workload_waits_for_each_missing_object_and_is_not_refused() -> None:
    result = converted(FULL)
    assert (result.refusals, result.workloads, result.is_ready) == ((), (), False)
    assert result.uses == set(map(key_of, (CONFIG, SECRET, CLAIM)))
    assert "waits for ConfigMap conf" in {wait.text for wait in result.waits}
    assert [wait.missing for wait in converted(FULL, CONFIG, SECRET).waits] == ["PersistentVolumeClaim data"]


def test_a_secret_of_the_cluster_stands_in_for_a_value_that_is_not_at_hand() -> None:
    web = workload(container="env: [{name: PW, valueFrom: {secretKeyRef: {name: db, key: PASSWORD}}}]")
    for others in ((), (made("Secret", "db", "data: {PASSWORD: ''}"),)):
        assert only(web, *others, stored_secrets={"shop.db.password"}).secret_env == {
            "PW": "shop.db.password"
        }
    assert converted(SECRET).secrets == {"shop.db.password": b"secret"}


def test_an_optional_object_is_used_but_not_waited_for() -> None:
    result = converted(workload(container="envFrom: [{configMapRef: {name: conf, optional: true}}]"))
    assert (result.is_ready, result.uses) == (True, {Key("ConfigMap", "shop", "conf")})


def test_jobs_run_to_their_end_and_no_replicas_mean_idle() -> None:
    job = only(workload(kind="Job", spec="completions: 5, parallelism: 2, backoffLimit: 0"))
    assert (job.mode, job.replicas, job.parallel, job.retries) == ("batch", 5, 2, 0)
    assert converted(workload(spec="replicas: 0")).is_idle
    assert not converted(workload()).is_idle


def test_a_process_has_its_command_and_no_network_of_its_own() -> None:
    web = only(
        workload(container="command: [a], args: [b]", pod="runtimeClassName: swarmlet-process"),
        service("web"),
    )
    assert (web.kind, web.image, web.command, bool(web.together)) == ("process", None, ("a", "b"), False)


def test_a_check_by_grpc_has_the_time_of_the_startup_probe() -> None:
    probes = "livenessProbe: {grpc: {port: 9}}, startupProbe: {tcpSocket: {port: 9}, failureThreshold: 30}"
    health = only(workload(container=probes)).health
    assert (health.grpc, health.port, health.start_s, health.only_tells) == (True, 9, 300, False)


def test_the_containers_of_a_pod_share_network_and_empty_directories() -> None:
    mount = "volumeMounts: [{name: e, mountPath: /%s}]"
    pod = workload(
        container=f"{mount % 'in'}}}, {{name: log, image: l, {mount % 'out'}",
        pod="volumes: [{name: e}]",
        spec="replicas: 3",
    )
    first, second = converted(pod, together=False).workloads
    assert (first.together, first.volumes) == (Together(), (Volume("e", "/in", per_replica=True),))
    assert second.volumes == (Volume("e", "/out", of="web", per_replica=True),)
    assert (second.together.sidecar_of, second.replicas) == ("web", 3)


def test_the_scratch_of_init_containers_has_the_sum_of_the_size_limits() -> None:
    mounts = "volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]"
    volumes = "volumes: [{name: a, emptyDir: {sizeLimit: 2G}}, {name: b, emptyDir: {}}]"
    pod = workload(pod=f"{volumes}, initContainers: [{{name: fill, image: f, {mounts}}}]")
    assert only(pod).container.scratch_mb == 12_000


def test_a_job_without_parallelism_runs_nothing() -> None:
    assert converted(workload(kind="Job", spec="completions: 3, parallelism: 0")).is_idle


def test_a_required_affinity_may_name_a_node_and_ask_for_any_system() -> None:
    term = (
        "{matchFields: [{key: metadata.name, operator: In, values: [pi]}],"
        " matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}"
    )
    required = f"requiredDuringSchedulingIgnoredDuringExecution: {{nodeSelectorTerms: [{term}]}}"
    assert only(workload(pod=f"affinity: {{nodeAffinity: {{{required}}}}}")).constraints == ("name==pi",)


@pytest.mark.parametrize("strictness", ["ScheduleAnyway", "DoNotSchedule"])
def test_topology_keys_spread_the_replicas_as_a_preference(strictness: str) -> None:
    keys = ("topology.kubernetes.io/zone", "kubernetes.io/hostname", "rack")
    listed = ", ".join(f"{{maxSkew: 1, topologyKey: {key}, whenUnsatisfiable: {strictness}}}" for key in keys)
    pod = workload(pod=f"topologySpreadConstraints: [{listed}]")
    assert only(pod).spread_by == ("topology.kubernetes.io/zone", "rack")
    assert ("is treated as a preference" in warnings(pod)) is (strictness == "DoNotSchedule")


def test_a_source_that_is_null_is_not_that_of_a_volume() -> None:
    pod = workload(
        container="volumeMounts: [{name: v, mountPath: /v}]",
        pod="volumes: [{name: v, emptyDir: null, persistentVolumeClaim: {claimName: data}}]",
    )
    assert [volume.name for volume in converted(pod, CLAIM).workloads[0].volumes] == ["data"]


@pytest.mark.parametrize(
    ("pod", "words"),
    [
        (workload(container="livenessProbe: {tcpSocket: {host: db, port: 1}}"), "connects to the pod itself"),
        (workload(pod="initContainers: [{name: b, image: b, restartPolicy: Always}]"), "starts after"),
        (workload(container="}, {name: b, image: b", spec="replicas: 2"), "cannot be spread over nodes"),
    ],
)
def test_what_is_otherwise_here_gets_a_warning(pod: dict[str, object], words: str) -> None:
    assert words in warnings(pod)


def test_a_changed_sidecar_is_a_new_version_of_its_pod_and_scaling_is_none() -> None:
    def main(image: str, replicas: int) -> dict[str, str]:
        pod = workload(container=f"}}, {{name: b, image: {image}", spec=f"replicas: {replicas}")
        return converted(pod).workloads[0].env

    assert main("one", 1) == main("one", 3) != main("two", 1)


def test_workloads_that_mount_one_claim_have_one_volume() -> None:
    objects = [workload("a", **WITH_CLAIM), workload("b", **WITH_CLAIM), CLAIM]
    request = deployment("shop", convert_all({key_of(item): item for item in objects}).values())
    assert [item.volumes[0].of or "" for item in request.workloads] == ["", "a"]
    assert (request.app, request.app_volumes) == ("shop", ("data",))
    assert not list(sharing_faults(request.workloads, "shop"))


# ---- Services


def test_a_published_service_lets_pods_spread() -> None:
    published = service("web", "{port: 8080, targetPort: 80}", "type: LoadBalancer")
    web = only(workload(), published, workload("other"))
    assert (bool(web.together), web.ports) == (False, (Port(80, 8080),))
    assert 30000 <= only(workload(), service("web", spec="type: NodePort")).ports[0].publish < 32768


def test_a_workload_outranks_the_option_and_that_the_namespace() -> None:
    annotations = "metadata: {annotations: {swarmlet/together: 'false'}}"
    namespace, web = made("Namespace", "shop", annotations), workload()
    assert not only(web, HEADLESS, namespace).together
    assert only(web, service("web"), namespace, together=True).together
    assert not only(web | made("Deployment", "web", annotations), together=True).together


@pytest.mark.parametrize(
    ("written", "given"),
    [
        ("mail:80", "mail:8080"),
        ("http://mail/send", "http://mail:8080/send"),
        ("a:80,mail.shop.svc.cluster.local:80", "a:80,mail.shop.svc.cluster.local:8080"),
        *(
            (same, same)
            for same in ("mail", "mail:81", "email:80", "http://mail.org", "x://mail:80@db", "r/mail:80")
        ),
    ],
)
def test_variables_get_the_target_port_only_of_a_service_with_udp(written: str, given: str) -> None:
    others = (workload("mail"), service("mail", "{port: 80, targetPort: 8080}"))
    web = workload(container=f"env: [{{name: A, value: '{written}'}}]")
    with_udp = (workload("mail"), service("mail", "{port: 80, targetPort: 8080, protocol: UDP}"))
    assert only(web, *with_udp).env == {"A": given}
    assert "at mail:8080, not at mail:80" in warnings(*reversed(with_udp))
    assert (only(web, *others).env, warnings(*reversed(others))) == ({"A": written}, "")


@pytest.mark.parametrize(
    ("web", "others", "is_together", "has_engine_names"),
    [
        (workload(), [service("web")], False, False),
        (workload(), [HEADLESS], True, True),
        (workload(), [workload("db"), service("db", spec="clusterIP: None")], False, False),
        (workload(pod="nodeSelector: {a: b}"), [HEADLESS], False, False),
        (workload(), [service("web", "{port: 53, protocol: UDP}")], True, True),
        (workload(), [workload("dns"), service("dns", "{port: 53, protocol: UDP}")], True, False),
        (workload(container="}, {name: b, image: b"), [service("web")], True, False),
        (workload(pod="hostNetwork: true"), [HEADLESS], False, False),
    ],
)
def test_pods_run_together_only_for_what_service_addresses_cannot_do(
    web, others, is_together: bool, has_engine_names: bool
) -> None:
    together = converted(web, *others).workloads[0].together
    assert (bool(together), bool(together and together.names)) == (is_together, has_engine_names)


def test_the_first_container_has_the_services_of_its_pod_with_the_ports_of_all_containers() -> None:
    sidecar = "}, {name: b, image: b, ports: [{name: http, containerPort: 8080}]"
    web = workload(container=sidecar, pod="enableServiceLinks: false")
    ports = "{name: web, port: 80, targetPort: http}, {port: 81, targetPort: lacking}"
    api = service("api", ports, "clusterIP: 10.96.0.9, publishNotReadyAddresses: true", selects="web")
    mail = made("Service", "mail", "spec: {type: ExternalName, externalName: example.com.}")
    first, second = converted(web, api, mail).workloads
    entry = Service("api", (ServicePort(80, 8080, "web"), ServicePort(81)), "10.96.0.9", unready=True)
    assert first.pod == PodNetwork((entry,), {"mail": "example.com"}, service_links=False)
    assert second.pod == PodNetwork(service_links=False)
    assert first.env == converted(web).workloads[0].env


@pytest.mark.parametrize(
    ("port", "expected"),
    [
        ("{name: Web_UI, port: 80}", [ServicePort(80, 80, "web-ui")]),
        (f"{{name: {'a' * 70}, port: 80}}", [ServicePort(80, 80, "a" * 63)]),
        ("{port: 0}", []),
        ("{port: 80, targetPort: 0}", [ServicePort(80)]),
    ],
)
def test_an_odd_port_of_a_service_refuses_no_pod(port: str, expected: list[ServicePort]) -> None:
    assert [*only(workload(), service("web", port)).pod.services[0].ports] == expected


def test_services_and_ports_beyond_the_limits_get_a_warning_and_refuse_no_pod() -> None:
    ports = ", ".join(f"{{name: port-{one}, port: {one + 1}}}" for one in range(MOST_SERVICE_PORTS + 1))
    first = service("s00", ports, selects="web")
    others = [first | made("Service", f"s{one:02}") for one in range(1, MOST_SERVICES + 1)]
    kept = only(workload(), first, *others).pod.services
    assert [len(one.ports) for one in kept] == [MOST_SERVICE_PORTS] * MOST_SERVICES
    assert "this pod cannot be reached as s32" in warnings(workload(), first, *others)
    assert "the first 100" in warnings(first, workload())


def test_arguments_may_name_the_variables_of_a_service() -> None:
    web = workload(container="args: ['$(MY_DB_SERVICE_HOST):$(MY_DB_SERVICE_PORT)']")
    assert only(web, workload("my-db"), service("my-db")).command == ("my-db:80",)


def test_without_service_links_the_variables_of_a_service_stay_as_they_are_written() -> None:
    words = "command: ['$(DB_SERVICE_HOST)'], args: ['$(DB_SERVICE_PORT)']"
    env = "env: [{name: A, value: '$(DB_SERVICE_HOST)'}, {name: DB_SERVICE_PORT, value: own}]"
    objects = workload("web", f"{words}, {env}", "enableServiceLinks: false"), workload("db"), service("db")
    web = only(*objects)
    assert (web.container.entrypoint, web.command) == (("$(DB_SERVICE_HOST)",), ("own",))
    assert web.env["A"] == "$(DB_SERVICE_HOST)"
    assert "$(DB_SERVICE_HOST) is not expanded" in warnings(*objects)


def test_names_that_will_not_be_found_get_a_warning() -> None:
    db = (workload("db"), service("db"))
    for web in (
        workload(container="args: [db.other.svc]"),
        workload(container="args: [db]", kind="DaemonSet"),
    ):
        assert "does not resolve" not in warnings(web, *db)
    assert "uses the host network" in warnings(workload("web", "args: [db]", "hostNetwork: true"), *db)
    process = workload("web", "args: [db]", "runtimeClassName: swarmlet-process")
    assert "$SWARM_SERVICE_" in warnings(process, *db)
    assert "the Service does not select any workload" in warnings(service("db"))
    several = workload("db", kind="StatefulSet", spec="serviceName: db, replicas: 2")
    assert only(several, service("db")).container.numbered


def test_a_readiness_probe_beside_another_liveness_probe_is_a_second_check() -> None:
    alive = "livenessProbe: {tcpSocket: {port: 80}}"
    health = only(workload(container=f"{alive}, readinessProbe: {{exec: {{command: [ok]}}}}")).health
    assert (health.tcp, health.only_tells) == (True, False)
    assert (health.readiness.command, health.readiness.only_tells) == (("ok",), True)
    assert not only(workload(container=f"{alive}, readinessProbe: {{tcpSocket: {{port: 80}}}}")).health.ready


def test_run_as_non_root_counts_for_each_container_that_does_not_say_otherwise() -> None:
    steps = "[{name: a, image: i}, {name: b, image: i, securityContext: {runAsNonRoot: false}}]"
    pod = f"securityContext: {{runAsNonRoot: true}}, initContainers: {steps}"
    request = only(workload(pod=pod))
    assert [part.never_root for part in (request.container, *request.before)] == [True, True, False]
    (refusal,) = converted(workload(container="securityContext: {runAsUser: 0}", pod=pod)).refusals
    assert "runAsNonRoot forbids that" in refusal.text


# ---- refusals

POD, FIRST = "spec.template.spec", "spec.template.spec.containers[0]"


@pytest.mark.parametrize(
    ("manifest", "start"),
    [
        (workload(container="imge: x"), f"{FIRST}.imge: unknown field; did you mean image?"),
        (workload(container="env: {A: b}"), f"{FIRST}.env: the value must be a list"),
        (
            workload(container="resources: {limits: {memory: 1GB}}"),
            f"{FIRST}.resources.limits.memory: '1GB' is no",
        ),
        (
            workload(container="resources: {limits: {memory: 1Mi}}"),
            f"{FIRST}.resources.limits.memory: memory_mb",
        ),
        (workload(spec="replicas: 99999"), "spec.replicas: replicas is 99999"),
        (
            workload(container="}, {name: b, image: b", kind="Job"),
            f"{POD}.containers: the pod has 2 containers",
        ),
        (
            workload(spec="replicas: 2", **WITH_CLAIM),
            f"{POD}.volumes[0].persistentVolumeClaim: several replicas cannot share a volume: run",
        ),
        (workload("Web"), "metadata.name: 'Web' is not"),
        (made("Secret", "s", "data: {a: 'not base64!'}"), "data.a: the value is not base64"),
        (made("HTTPRoute", "web"), "kind: the Gateway API is not supported: write an Ingress"),
        (
            made("Service", "web") | {"apiVersion": "serving.knative.dev/v1"},
            "kind: Service is a custom resource",
        ),
    ],
)
def test_a_refusal_names_its_path(manifest: Object, start: str) -> None:
    (refusal,) = converted(manifest, CLAIM).refusals
    assert str(refusal).startswith(start)


def test_all_refusals_come_at_once_and_users_can_leave_them_out() -> None:
    web = workload(
        container="securityContext: {privileged: true}, volumeMounts: [{name: h, mountPath: /h}]",
        pod="hostPID: true, hostIPC: false, volumes: [{name: h, hostPath: {path: /}}]",
    )
    words = {refusal.without for refusal in converted(web).refusals}
    assert words == {"privileged", "hostPID", "hostPath"}
    assert only(web, without=words) == only(workload())


def test_without_limits_a_pod_keeps_only_its_gpus() -> None:
    web = workload(container="resources: {limits: {cpu: 8, memory: 1Gi, nvidia.com/gpu: 1}}")
    assert only(web, without=["limits"]).resources == Resources(gpus=1)


def test_a_pod_has_the_groups_that_it_names() -> None:
    context = "securityContext: {runAsUser: 5, runAsGroup: 5, fsGroup: 6, supplementalGroups: [0, 5]}"
    assert only(workload(pod=context)).container.group_add == ("6", "0")


def test_an_init_container_has_its_own_setting_for_the_root_file_system() -> None:
    closed = "securityContext: {readOnlyRootFilesystem: true}"
    steps = f"initContainers: [{{name: a, image: a}}, {{name: b, image: b, {closed}}}]"
    assert [step.read_only for step in only(workload(pod=steps)).before] == [None, True]
    assert [step.read_only for step in only(workload(container=closed, pod=steps)).before] == [False, None]


def test_two_kinds_cannot_have_one_name() -> None:
    (refusal,) = converted(workload(), workload(kind="Job")).refusals
    assert refusal.text == "Job web would get the same workload name, web: rename one of them"


def damaged(value: Any, wrong: Any) -> Iterator[Any]:
    """Yield copies of a value, each with ``wrong`` at another place."""
    for key in range(len(value)) if isinstance(value, list) else value if isinstance(value, dict) else ():
        for inner in (wrong, *damaged(value[key], wrong)):
            changed = copy.copy(value)
            changed[key] = inner
            yield changed


@pytest.mark.parametrize("wrong", [None, "²", -1, [None, 1], {1: {"a": []}}])
def test_a_wrong_value_at_any_place_gives_workloads_or_remarks(wrong: Any) -> None:
    web = service("web", "{port: 80, targetPort: http}", "type: NodePort")
    for objects in damaged([FULL, CONFIG, SECRET, CLAIM, web], wrong):
        results = convert_all({key_of(item): item for item in objects if isinstance(item, dict)})
        assert all(
            item.workloads or not item.is_ready for key, item in results.items() if key.kind == "Deployment"
        )
