"""Every field and every route is classed, and each name is checked for each role and a limited person."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterator
from typing import Any
from unittest import mock

import msgspec.inspect
import pytest
from msgspec.structs import replace

from swarmlet.coordinator.api.routes import BEFORE, ROUTES
from swarmlet.coordinator.control.access import references
from swarmlet.coordinator.control.access.reference_rules import RULES
from swarmlet.coordinator.control.access.references import Class
from swarmlet.coordinator.store.work_commands import StopWorkload
from swarmlet.coordinator.transfers.folder_guard import reserve_folder
from swarmlet.errors import SwarmletError
from swarmlet.model.devices import Lent
from swarmlet.model.people import Granted
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest
from tests.unit.coordinator.control.access.test_scopes import WORD, Lab, lab

#: The fields that name nothing of the cluster. A field that does belongs into ``references.FIELDS``.
PLAIN = {
    "WorkloadSpec": """kind command env replicas resources restart on_partition node_type stop_grace_s mode
        priority parallel retries deadline_s spread_by cloud_metadata restricted guarded privileges
        outputs outputs_keep_s port user scratch stop_signal files health update ports pushed
        packages logs secrets volumes schedule isolation container folders backup pull pulled before
        one_off lease_s one_per_core pod domains device_variables""",
    "FolderCopy": "host_path",
    "ImageRequest": "merge",
    # Its request is checked when it is sent.
    "PastedFile": "text variables project privileged use_shared no_copy",
    "KeptFile": "text variables project privileged use_shared no_copy source read_only partly",
    "EditRequest": "text service add_domain remove_domain backup",
    "ProxyRequest": "email program grant_ports",
    "DomainEdit": "name path port",
    "ScheduleEdit": "schedule timezone folder node keep",
    "PodNetwork": "services service_links as_before",
    "Service": "ports cluster_ip unready udp replica",
    "ServicePort": "port target name",
    "Domain": "path exact port visitors upstream implied",
    "Proxy": "authority authority_root email behind private",
    "Resources": "cpu memory_mb gpus",
    "File": "path size executable unpack most_bytes most_files access listing",
    "Listing": "size",
    "HealthCheck": "http tcp command port every_s timeout_s retries start_s restart grpc service ready",
    "ReadyCheck": "http tcp grpc service command port every_s timeout_s retries",
    "UpdatePolicy": "order max_unavailable canary healthy_for_s deadline_s on_failure window",
    "UpdateRequest": "order max_unavailable canary healthy_for_s deadline_s on_failure window zone",
    "Window": "hours zone",
    "Port": "port protocol proxy_protocol visitors",
    "Pushed": "size platforms",
    "Packages": "interpreter files",
    "PackagesRequest": "abi platform files",
    "Interpreter": "abi platform",
    "ImageHealth": "every_s timeout_s retries start_s",
    "Together": "image_health networks",
    "LogsPolicy": "keep_s",
    "Secret": "version",
    "Volume": "path size_mb read_only initial per_replica file listing earlier overwrite host_path",
    "Access": "mode uid gid",
    "Schedule": "at timezone overlap shifts since asked",
    "ContainerOptions": """entrypoint init directory numbered never_root shm_mb hosts read_only net_admin
        sysctls ulimits pids scratch_mb scratch_on_disk scratch_from node_name_env
        stdin cap_drop soft_ulimits no_entrypoint file_capabilities dns dns_search dns_opt domain group_add
        read_only_devices zone_files post_start pre_stop own_networks expand_index no_new_privileges""",
    "HostAccess": """privileged cap_add cap_drop security_opt device_cgroup_rules devices group_add namespaces
        mounts volumes hooks confined""",
    "Hook": "command user directory env privileged",
    "JoinedNetwork": "name internal subnet gateway ip_range reserved address aliases",
    "EngineVolume": "name path read_only type device options",
    "HostMount": "source path read_only propagation",
    "Folder": "path read_only host_path",
    "BackupPolicy": "command schedule timezone keep before_deploy include exclude",
    "Pulled": "digest since_ms checked_ms tried trouble every timezone steps late_steps steps_since_ms",
    "Step": "name command env entrypoint user never_root read_only directory mounts pushed",
    "PairingRequest": "on",
    "ApiPortRequest": "on address",
    "ReceiverRequest": "url",
    "RollbackRequest": "version",
    "AppRollbackRequest": "revision",
    "ApproveRequest": "allow",
    "MintRequest": """public_key expires_s max_uses node_classes allow cidrs name_pattern endpoints force
        labels ephemeral remove_after_s""",
    "RevokeRequest": "cascade",
    "ReadmitRequest": "allow",
    "AvailabilityRequest": "availability leave_volumes",
    "NodeUpdateRequest": "window timezone wave downloads trial_s dry_run",
    "ProgramRequest": "releases attempt trial_s",
    "Release": "program version processor sha256 size key signature",
    "EnterRequest": "api endpoints",
    "EventRequest": "text",
    "ExecRequest": "command terminal replica",
    "ShellRequest": "command terminal",
    "RebootRequest": "boot_id",
    "OneOffRequest": "command entrypoint env user terminal no_deps detach replica",
    "PinRequest": "revision is_previous",
    "VariablesRequest": "variables",
    "FleetSettings": "variables update",
    "FleetUpdate": "max_failures window healthy_for_s deadline_s on_failure",
    "LabelsRequest": "stop_apps",
    "RenameRequest": "stop_apps",
    "AttachRequest": "terminal",
    "OneOff": "of app together terminal detached node_uid",
    "FilesRequest": "path into replica",
    "OutputsRequest": "path replica",
    "AppSource": "folder repository",
    "DeployRequest": "copies workloads prune dry_run pull every timezone found compose idle privileged source"
    " named_by_folder no_backup fleet",
    "Finding": "digest is_new before",
    "ObjectsRequest": "deployment together spread without",
    "ScaleRequest": "replicas",
    "SteerRequest": "action",
    "MigrateRequest": "replica leave_volumes",
    "MoveRequest": "replica",
    "BackupRequest": "keep partial",
    "BackedUpRequest": "made_ms verified",
    "RestoreRequest": "deployment replace only made_ms done clean partial",
    "FolderRestoreRequest": "replace dry_run clean partial privileged",
    "RestoreOptions": "replace dry_run clean partial privileged",
    "RecoverRequest": "dry_run confirmed",
    "OffsiteRequest": "variables passphrase keep limit_upload",
    "DownloadRequest": "before",
    "SecretRequest": "value update dry_run",
    "UserRequest": "kind role exec scope",
    "GrantRequest": "role exec scope",
    "CredentialRequest": "digest proof lasts_s",
    "LoginRequest": "code digest",
}
PLAIN_QUERIES = """after all before block follow leave-volumes limit offset parts port previous prune replica
    since size span state tail verify view wait people work fleets"""


def structs_in(*types: Any) -> set[type]:
    """Return all structs that some types hold, at any depth."""
    found: set[type] = set()
    waiting = list(msgspec.inspect.multi_type_info(types))
    while waiting:
        info = waiting.pop()
        if isinstance(info, msgspec.inspect.StructType) and info.cls not in found:
            found.add(info.cls)
            waiting += (field.type for field in info.fields)
        inner = (getattr(info, name, None) for name in ("type", "item_type", "key_type", "value_type"))
        waiting += (*filter(None, inner), *getattr(info, "types", ()), *getattr(info, "item_types", ()))
    return found


def test_every_field_of_every_request_is_classed() -> None:
    bodies = {route.body for route in (*ROUTES, *BEFORE)} - {None, bytes}
    for kind in structs_in(WorkloadSpec, *bodies) - {SubmitRequest}:
        classed = [*references.FIELDS.get(kind, ()), *PLAIN.get(kind.__name__, "").split()]
        assert sorted(classed) == sorted(kind.__struct_fields__), kind
    # A request is checked as the specification that it becomes.
    assert {*SubmitRequest.__struct_fields__} - {*WorkloadSpec.__struct_fields__} == {"timezone", "overlap"}


def test_every_parameter_of_every_route_is_classed_and_every_class_has_a_rule() -> None:
    parameters = [references.parameters_of(route.path) for route in ROUTES]
    assert [len(found) for found in parameters] == [route.path.count("{") for route in ROUTES]
    assert {key for found in parameters for key, _ in found} == references.PARAMETERS.keys()
    assert {name for route in ROUTES for name in route.query} == {*references.QUERIES, *PLAIN_QUERIES.split()}
    assert RULES.keys() == set(Class)


BOX = {"name": "mine", "kind": "container", "image": "busybox", "mode": "service"}
DATA = {"name": "data", "path": "/data"}
PUSHED = f"localhost/swarmlet/{WORD}:{'0' * 64}"
DOMAIN = {"name": "shop.example.com", "port": 80}
BACKUP = {"schedule": "@daily", "folder": "backups"}
#: For each field of a workload that is checked: an application and workloads that reach for what is hidden.
REACHING: dict[str, tuple[str, list[dict[str, Any]]]] = {
    "WorkloadSpec.app": ("shop", [{}]),
    "WorkloadSpec.name": ("", [{"name": "served-too"}]),
    "WorkloadSpec.service": ("Shop", [{"name": "served"}]),
    "WorkloadSpec.names": ("garden", [{"names": ["/db"]}]),
    "WorkloadSpec.after": ("shop", [{"after": {"store": "started"}}]),
    "WorkloadSpec.image": ("own", [{"image": PUSHED}]),
    "WorkloadSpec.constraints": ("own", [{"constraints": ["room==attic"]}]),
    "WorkloadSpec.together": ("", [{"name": f"{WORD}-db", "volumes": [DATA]}]),
    "WorkloadSpec.secret_env": ("own", [{"secret_env": {"KEY": f"{WORD}-key"}}]),
    "WorkloadSpec.secret_files": ("own", [{"secret_files": {"key": f"{WORD}-key"}}]),
    "WorkloadSpec.proxy": ("own", [{"proxy": {}}]),
    "PodNetwork.external_names": ("shop", [{"pod": {"external_names": {"store": "example.com"}}}]),
    "Service.name": ("shop", [{"pod": {"services": [{"name": "store"}]}}]),
    "Domain.name": ("own", [{"domains": [DOMAIN]}]),
    "Domain.certificate": ("own", [{"domains": [DOMAIN | {"certificate": f"{WORD}-key"}]}]),
    "Domain.key": ("own", [{"domains": [DOMAIN | {"certificate": f"{WORD}-key", "key": f"{WORD}-key"}]}]),
    "Together.names": ("shop", [{"together": {"names": ["store"]}}]),
    "Together.after": ("shop", [{"together": {"after": {"store": "started"}}}]),
    "Together.restart_with": ("shop", [{"together": {"restart_with": ["store"]}}]),
    "Together.network_of": ("shop", [{"together": {"network_of": "store"}}]),
    "Together.sidecar_of": ("shop", [{"together": {"sidecar_of": "store"}}]),
    "ContainerOptions.hostname": ("shop", [{"container": {"hostname": "store"}}]),
    "Volume.name": ("", [{"name": f"{WORD}-db", "volumes": [DATA]}]),
    "Volume.of": ("shop", [{"name": "store", "volumes": [DATA]}, {"volumes": [DATA | {"of": "store"}]}]),
    "Secret.name": ("own", [{"secrets": [f"{WORD}-key"]}]),
    "Folder.name": ("own", [{"folders": [{"name": "backups", "path": "/b"}]}]),
    "Step.image": ("own", [{"before": [{"image": "3f", "command": ["true"]}]}]),
    "Step.secret_env": ("own", [{"before": [{"command": ["true"], "secret_env": {"KEY": f"{WORD}-key"}}]}]),
    "Port.publish": ("own", [{"ports": [{"port": 80, "publish": 18080}]}]),
    "Port.mdns": ("own", [{"ports": [{"port": 80, "publish": 18080, "mdns": "shop"}]}]),
    "Port.address": ("own", [{"ports": [{"port": 80, "publish": 18080, "address": "127.0.0.1"}]}]),
    "BackupPolicy.folder": ("own", [{"volumes": [DATA], "backup": BACKUP}]),
}
#: The classes whose names lead to nothing hidden; ``test_sections.py`` tries those of nodes and workloads.
FREE = {Class.WORKLOAD, Class.NODE, Class.CONTENT, Class.LENT}
REFUSED = "a user who is restricted to room=lab cannot do that"


def test_every_checked_field_of_a_workload_has_an_example() -> None:
    kinds = structs_in(WorkloadSpec) & references.FIELDS.keys()
    fields = ((kind, *pair) for kind in kinds for pair in references.FIELDS[kind].items())
    assert {f"{kind.__name__}.{name}" for kind, name, what in fields if what not in FREE} == REACHING.keys()


async def _deploy(one: Lab, token: str, app: str, *workloads: dict[str, Any], **more: Any) -> tuple[int, str]:
    body = {"app": app, "workloads": [BOX | workload for workload in workloads], **more}
    return await one.say("POST", "/v1/deployments", body, token)


async def _deploy_beside_hers(one: Lab, token: str) -> tuple[int, str]:
    """Add a workload to the app of a restricted user, as 0.4.0 allowed."""
    with mock.patch("swarmlet.coordinator.control.deployments.deploy.refuse_limited_neighbours"):
        return await _deploy(one, token, "shop", {"name": "store"})


def _requests(app: str, workloads: list[dict[str, Any]]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each route that takes these workloads, with its body."""
    deployment = {"app": app, "workloads": [BOX | workload for workload in workloads]}
    yield "/v1/deployments", deployment | {"dry_run": True}
    yield "/v1/deployments", deployment
    yield "/v1/deployments/images", deployment
    if app in {"", "own"}:
        yield from ((path, BOX | workloads[0]) for path in ("/v1/workloads/dry-run", "/v1/workloads"))


async def test_each_field_that_names_what_is_hidden_is_refused_to_a_limited_person_alone(tmp_path) -> None:
    async with lab(tmp_path) as one:
        tokens = {role: await one.far.token(f"some-{role}", role) for role in Granted}
        hidden = {"name": "store", "volumes": [DATA], "backup": BACKUP}
        assert (await _deploy(one, tokens[Granted.ADMIN], "shop", hidden))[0] == 200
        for app in ("first", "second"):  # the second is called second-served-too in the cluster
            assert (await _deploy(one, tokens[Granted.ADMIN], app, {"name": "served-too"}))[0] == 200
        assert (await one.say("POST", "/v1/workloads/first%2Fserved-too/stop", {}, tokens[Granted.ADMIN]))[
            0
        ] == 200
        before = set(one.far.parts.cluster.workloads)
        for field, (app, workloads) in REACHING.items():
            for path, body in _requests(app, workloads):
                status, text = await one.say("POST", path, body)
                assert (status, REFUSED in text) == (400, True), (field, path, text)
            for role, token in tokens.items():
                status, text = await one.say("POST", *next(_requests(app, workloads)), token)
                assert (status == 403) == (role in {Granted.SCRAPER, Granted.VIEWER}), (field, role, text)
                assert REFUSED not in text
        assert set(one.far.parts.cluster.workloads) == before


async def test_an_application_is_theirs_while_nothing_of_it_is_hidden(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin, parts = await one.far.token("root2", Granted.ADMIN), one.far.parts
        assert (await _deploy(one, one.token, "shop", {}))[0] == 200
        status, text = await _deploy(one, admin, "shop", {"name": "store"})
        assert (status, "shop belongs to the restricted user ana" in text) == (400, True), text
        status, text = await _deploy_beside_hers(one, admin)
        assert (status, "mine, which belongs to the restricted user ana" in text) == (200, True), text
        # Her workload may change there, but enters no network and gets no company.
        assert (await _deploy(one, one.token, "shop", {"command": ["id"]}))[0] == 200
        for workload in ({"together": {}}, {"name": "second"}):
            assert REFUSED in (await _deploy(one, one.token, "shop", workload))[1]
        containers = [{"name": "mine", "image": "3f"}]
        patch = {"spec": {"template": {"spec": {"containers": containers}}}}
        path = "/k8s/apis/apps/v1/namespaces/shop/deployments/mine"
        headers = {"Content-Type": "application/strategic-merge-patch+json"}
        async with one.far.request("PATCH", path, one.token, patch, **headers) as answer:
            assert REFUSED in json.dumps(await answer.json())
        (store,) = parts.cluster.names.of("shop", "store")
        await parts.apply(StopWorkload, workload_id=store)
        assert (await _deploy(one, one.token, "shop", {"name": "second"}, prune=True))[0] == 200
        # A stopped application starts again, and commands take a workload's name for an application's.
        assert (await one.say("POST", "/v1/workloads/second/stop"))[0] == 200
        for app in ("shop", f"{WORD}-db"):
            assert REFUSED in (await _deploy(one, one.token, app, {}))[1]


async def test_a_limited_person_takes_no_name_that_leads_others_astray_and_keeps_those_given(
    tmp_path,
) -> None:
    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)

        async def refusal(*names: str) -> str:
            status, text = await _deploy(one, one.token, "shop", {"names": names})
            assert (status, REFUSED in text) in {(200, False), (400, True)}, text
            assert "store" not in text
            return "".join(re.findall(r"claims the [^,]*", text)[:1])

        assert await refusal("cache", "proxy/cache") == ""
        assert await refusal("/cache") == "claims the cluster-wide name /cache"
        given = {"names": ["cache", "/cache"], "constraints": ["label.room==lab"]}
        assert (await _deploy(one, admin, "shop", given, {"name": "store"}))[0] == 200
        assert await refusal("cache", "/cache") == ""
        for new in ("db", "proxy/db"):
            assert await refusal("cache", new) == f"claims the name {new} in the app shop"
        # A name that she gave up is a new one.
        assert await refusal("cache") == ""
        assert await refusal("cache", "/cache") == "claims the cluster-wide name /cache"
        shown = [(await one.say("GET", "/v1/workloads/mine", token=token))[1] for token in (one.token, admin)]
        assert ["store" in text for text in shown] == [False, True]


async def test_a_limited_person_keeps_her_services_beside_hidden_workloads_and_changes_none(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)
        pod = {"services": [{"name": "cache"}], "external_names": {"mail": "example.com"}}
        assert (await _deploy(one, one.token, "shop", {"pod": pod}))[0] == 200
        assert (await _deploy_beside_hers(one, admin))[0] == 200
        assert (await _deploy(one, one.token, "shop", {"pod": pod, "command": ["id"]}))[0] == 200
        for name, change in (
            ("store", {"services": [{"name": "store"}]}),
            ("cache", {"services": [{"name": "cache", "cluster_ip": "10.96.0.9"}]}),
            ("mail", {"external_names": {"mail": "example.org"}}),
        ):
            _, text = await _deploy(one, one.token, "shop", {"pod": pod | change})
            assert f"claims the name {name} in the app shop" in text


async def test_folders_that_get_backups_are_kept_from_limited_people(tmp_path) -> None:
    async with lab(tmp_path) as one:
        cluster, steps = one.far.parts.cluster, one.far.services.transfers.steps
        node = next(node for node in cluster.nodes.values() if node.name == "lab-pi")
        paths = {"backups": "/nas/backups", "nas": "/nas", "old": "/nas/backups/old", "films": "/nas/films"}
        lent = tuple(Lent(name, path=path) for name, path in paths.items())
        cluster.put_node(replace(node, profile=replace(node.profile, devices=lent)))

        async def mount(name: str) -> int:
            return (await _deploy(one, one.token, "own", {"folders": [{"name": name, "path": "/f"}]}))[0]

        assert await mount("nas") == 200
        for _ in ("it has the folder", "a revert would bring the folder back"):
            with pytest.raises(SwarmletError, match=r"restricted user ana .* through the workload mine"):
                await reserve_folder(steps, "shop", "backups")
            assert await mount("films") == 200
        assert (await one.say("POST", "/v1/workloads/mine/stop"))[0] == 200
        await reserve_folder(steps, "shop", "backups")
        assert [await mount(name) for name in paths] == [400, 400, 400, 200]


async def test_a_file_of_others_counts_for_a_limited_person_once_she_has_sent_it(tmp_path) -> None:
    async with lab(tmp_path) as one:

        async def send(text: bytes, data: bytes, offset: int = 0) -> dict[str, Any]:
            path = f"/v1/content/{hashlib.sha256(text).hexdigest()}?size={len(text)}&offset={offset}"
            async with one.far.request("PUT", path, one.token, data) as answer:
                return await answer.json()

        async def use(text: bytes, field: str = "files") -> tuple[bool, bool]:
            """Return whether she is told that the file is there, and whether she may mount it."""
            file = {"path": "f", "digest": hashlib.sha256(text).hexdigest(), "size": len(text)}
            volume = {"name": "data", "path": "/data", "initial": file | {"path": ".", "unpack": True}}
            said = json.loads((await one.say("GET", f"/v1/content/{file['digest']}"))[1].partition("} ")[2])
            status, words = await _deploy(
                one, one.token, "own", {field: [file if field == "files" else volume]}
            )
            assert status == 200 or "was not uploaded" in words, words
            return said["whole"], status == 200

        theirs, hers = b"password=1234", b"level=1"
        one.far.services.content.add(hashlib.sha256(theirs).hexdigest(), 0, len(theirs), [theirs])
        assert await use(theirs) == await use(theirs, "volumes") == await use(hers) == (False, False)
        await send(theirs, b"", len(theirs))
        assert (await send(theirs, b"password=0000"))["error"]["code"] == "SWL-522"
        assert (await send(theirs, theirs[:5]))["held"] == 5
        assert await use(theirs) == (False, False)
        await send(theirs, theirs[5:], 5)
        await send(hers, hers)
        assert await use(theirs) == await use(hers) == (True, True)
        longer = f"/v1/content/{hashlib.sha256(hers).hexdigest()}?size=99&offset={len(hers)}"
        assert (await one.far.ask("PUT", longer, one.token, b"more"))[0] == 200


async def test_no_token_mounts_a_folder_in_place(tmp_path) -> None:
    async with lab(tmp_path) as one:
        token = await one.far.token("some-admin", Granted.ADMIN)
        requests = [*_requests("own", [{"folders": [DATA | {"source": "/srv/shop/data"}]}])]
        for path, body in (*requests, ("/v1/restores", {"deployment": requests[1][1], "trees": []})):
            status, text = await one.say("POST", path, body, token)
            assert (status, "on the coordinator's local socket" in text) == (400, True), (path, text)


async def test_a_limited_person_starts_and_removes_her_own_applications_alone(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin, cluster = await one.far.token("root2", Granted.ADMIN), one.far.parts.cluster
        assert (await _deploy(one, one.token, "garden", {}))[0] == 200
        assert (await _deploy(one, admin, "shop", {"name": "store"}))[0] == 200
        for name, token in (("mine", one.token), ("store", admin)):
            assert (await one.say("POST", f"/v1/workloads/{name}/stop", token=token))[0] == 200
        for method, end in (("POST", "/start"), ("DELETE", "")):
            assert (await one.say(method, f"/v1/applications/shop{end}"))[0] == 404
            assert (await one.say(method, f"/v1/applications/garden{end}"))[0] == 200
        dropped = [(row.spec.name, row.rollout.dropped) for row in cluster.workloads.values() if row.spec.app]
        assert sorted(dropped, key=str) == [("mine", "removed"), ("mine", "removed"), ("store", None)]


async def test_only_administrators_change_or_enter_the_workload_with_the_off_site_keys(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin, app = await one.far.token("root2", Granted.ADMIN), "swarmlet-offsite"
        operator = await one.far.token("olga", Granted.OPERATOR, exec=True)
        assert (await _deploy(one, admin, app, {"name": "offsite"}))[0] == 200
        for method, path, body in (
            ("POST", "/v1/deployments", {"app": app, "workloads": [BOX]}),
            ("POST", "/v1/deployments", {"app": app, "workloads": [], "prune": True}),
            ("POST", "/v1/workloads/offsite/one-off", {"command": ["env"]}),
            ("POST", "/v1/workloads/offsite/stop", {}),
            ("DELETE", f"/v1/applications/{app}", None),
        ):
            assert "only an administrator may" in (await one.say(method, path, body, operator))[1], path
