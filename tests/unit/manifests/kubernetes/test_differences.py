"""A field that is taken holds, or gets a warning."""

from __future__ import annotations

import json

import pytest

from swarmlet.manifests.kubernetes.files import Objects
from tests.unit.manifests.kubernetes.objects import Object, converted, made, service, workload

PROBE = "exec: {command: [ready]}"
ADDRESS = "fieldRef: {fieldPath: status.podIP}"


def warned(*objects: Object) -> list[str]:
    result = converted(*objects)
    assert result.is_ready, result.refusals
    return [remark.path.rpartition(".")[2] for remark in result.warnings]


@pytest.mark.parametrize(
    ("kind", "place", "around", "field", "differs", "holds"),
    [
        ("StatefulSet", "spec", "replicas: 2, %s", "podManagementPolicy", "null", "Parallel"),
        ("StatefulSet", "spec", "%s", "persistentVolumeClaimRetentionPolicy", "{a: Delete}", "{a: Retain}"),
        ("Deployment", "spec", "strategy: {rollingUpdate: {%s}}", "maxSurge", "0", "1"),
        ("Job", "spec", "%s", "activeDeadlineSeconds", "9", "9, backoffLimit: 0"),
        ("Job", "spec", "%s", "ttlSecondsAfterFinished", "0", "null"),
        ("Deployment", "pod", "%s", "activeDeadlineSeconds", "9", "null"),
        ("Deployment", "pod", "%s", "runtimeClassName", "nvidia", "swarmlet-process"),
        ("Deployment", "pod", "%s", "dnsPolicy", "ClusterFirstWithHostNet", "ClusterFirst"),
        (
            "Deployment",
            "pod",
            "securityContext: {%s}, initContainers: [{name: a, image: a, securityContext: {runAsUser: 5}}]",
            "fsGroup",
            "6",
            "6, runAsUser: 5",
        ),
        (
            "Job",
            "pod",
            "securityContext: {%s}",
            "seccompProfile",
            "{type: Unconfined}",
            "{type: RuntimeDefault}",
        ),
        ("Job", "container", "%s", "imagePullPolicy", "Always", "IfNotPresent"),
        ("Deployment", "container", f"readinessProbe: {{{PROBE}, %s}}", "initialDelaySeconds", "600", "0"),
        ("Deployment", "container", f"readinessProbe: {{{PROBE}, %s}}", "successThreshold", "3", "1"),
        (
            "Deployment",
            "container",
            f"livenessProbe: {{{PROBE}}}, %s",
            "readinessProbe",
            f"{{{PROBE}, periodSeconds: 1}}",
            f"{{{PROBE}}}",
        ),
        (
            "Job",
            "container",
            (
                "resources: {limits: {cpu: 1}},"
                " env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, %s}}}]"
            ),
            "containerName",
            "other",
            "main",
        ),
    ],
)
def test_a_field_is_warned_of_only_with_a_value_that_does_not_hold(
    *, kind, place, around, field, differs, holds
) -> None:
    for value, expected in ((differs, [field]), (holds, [])):
        parts = {"container": "args: [serve]", place: around % f"{field}: {value}"}
        assert warned(workload(kind=kind, **parts)) == expected


REQUIRED = (
    "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [%s]}}}"
)


@pytest.mark.parametrize(
    ("kind", "place", "text", "word"),
    [
        ("StatefulSet", "spec", "updateStrategy: {rollingUpdate: {partition: 2}}", "partition"),
        ("StatefulSet", "spec", "ordinals: {start: 1}", "ordinals"),
        ("Job", "spec", "completionMode: Indexed", "completionMode"),
        ("Job", "spec", "podFailurePolicy: {rules: [{action: FailJob}]}", "podFailurePolicy"),
        ("Job", "pod", "schedulingGates: [{name: later}]", "schedulingGates"),
        ("Job", "pod", "runtimeClassName: gvisor", "runtimeClassName"),
        ("Job", "pod", "hostUsers: false", "hostUsers"),
        ("Job", "pod", "securityContext: {seccompProfile: {type: Localhost}}", "seccompProfile"),
        (
            "Job",
            "pod",
            REQUIRED % "{matchExpressions: [{key: site, operator: In, values: [a, b]}]}",
            "affinity",
        ),
        ("Job", "container", "ports: [{containerPort: 80, hostPort: 80, hostIP: 127.0.0.1}]", "hostIP"),
        ("Job", "pod", "securityContext: {runAsGroup: 5}", "runAsGroup"),
        ("DaemonSet", "container", f"env: [{{name: IP, valueFrom: {{{ADDRESS}}}}}]", "fieldRef"),
        ("Job", "container", "lifecycle: {preStop: {httpGet: {port: 80}}}", "httpGet"),
    ],
)
def test_a_field_that_changes_data_access_or_results_is_refused_unless_it_is_left_out(
    kind, place, text, word
) -> None:
    manifest = workload(kind=kind, **{place: text})
    assert [remark.offered for remark in converted(manifest).refusals] == [word]
    assert converted(manifest, without=[word]).is_ready


@pytest.mark.parametrize(
    ("mount", "source", "word"),
    [
        ("readOnly: true", "emptyDir: {}", "readOnly"),
        ("", "secret: {secretName: keys, defaultMode: 256}", "mode"),
        ("", "downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}", "fieldRef"),
    ],
)
def test_a_mount_that_would_allow_more_or_say_otherwise_is_refused(mount, source, word) -> None:
    keys = made("Secret", "keys", "stringData: {a: b}")
    mounts, volumes = (
        f"volumeMounts: [{{name: v, mountPath: /v, {mount}}}]",
        f"volumes: [{{name: v, {source}}}]",
    )
    manifest = workload(container=mounts, pod=volumes, spec="replicas: 2")
    assert [remark.offered for remark in converted(manifest, keys).refusals] == [word]
    assert converted(manifest, keys, without=[word]).is_ready
    if word == "mode":  # a container that is not root has one user
        manifest = workload(container=mounts, pod=f"{volumes}, securityContext: {{runAsUser: 5}}")
        assert warned(manifest, keys) == ["defaultMode"]


def test_a_claim_does_not_start_empty_in_place_of_existing_storage() -> None:
    claims = (
        made("PersistentVolumeClaim", "data", f"spec: {{{text}}}")
        for text in ("volumeName: nas", "dataSource: {name: a}")
    )
    for manifest in (*claims, made("PersistentVolume", "nas", "spec: {nfs: {path: /films}}")):
        assert "a claim gets an empty volume" in converted(manifest).refusals[0].text


def test_hooks_and_own_dns_servers_reach_the_container() -> None:
    hooks = "lifecycle: {postStart: {exec: {command: [warm]}}, preStop: {exec: {command: [save, all]}}}"
    dns = "dnsPolicy: None, dnsConfig: {nameservers: [9.9.9.9], searches: [home.arpa]}"
    result = converted(workload(container=hooks, pod=dns))
    options = result.workloads[0].container
    assert [hook.command for hook in options.post_start + options.pre_stop] == [("warm",), ("save", "all")]
    assert (options.dns, options.dns_search, result.warnings) == (("9.9.9.9",), ("home.arpa",), ())


def test_a_service_is_warned_of_what_its_name_does_not_do() -> None:
    asking = service("web", spec="sessionAffinity: ClientIP, clusterIP: 192.168.0.9")
    assert warned(asking, workload()) == ["sessionAffinity", "clusterIP"]
    assert not warned(service("web", spec="clusterIP: 10.96.0.9"), workload())
    assert not warned(service("web", spec="sessionAffinity: None, clusterIP: None"), workload())


@pytest.mark.parametrize("kind", ["DEPLOYMENT", "deployment", "Deploymnet"])
def test_a_mistyped_kind_gets_the_right_one_and_no_advice_to_leave_it_out(kind: str) -> None:
    (refusal,) = converted(made(kind, "web")).refusals
    assert "did you mean Deployment?" in refusal.text
    assert not refusal.offered


def test_only_those_hooks_of_helm_are_deployed_that_belong_to_an_installation() -> None:
    events = ("pre-delete", "test", "post-rollback", "pre-install")
    hooks = (made("Job", name, f"metadata: {{annotations: {{helm.sh/hook: {name}}}}}") for name in events)
    objects = Objects({"-": "\n---\n".join(map(json.dumps, hooks)).encode()})
    assert [key.name for key in objects.manifests] == ["pre-install"]
    assert [(int(item.line), "is ignored" in item.text) for item in objects.notices] == [
        (1, True),
        (3, True),
        (5, True),
        (7, False),
    ]
