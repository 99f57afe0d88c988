from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.feasibility.facts import Usage, capacity_of, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal, barred, refuse
from swarmlet.coordinator.scheduling.scoring import worth
from swarmlet.model.constraints import explain, parse_constraint
from swarmlet.model.devices import Lent
from swarmlet.model.gpus import Gpu
from swarmlet.model.health import Health
from swarmlet.model.interpreter import Interpreter
from swarmlet.model.membership import Availability
from swarmlet.model.spec import File, Folder, Packages
from swarmlet.model.workload import Kind, Resources
from tests.fakes.records import node, profile, spec, workload

PI = node("pi", labels={"zone": "garden", "arch": "mine"}, profile=profile(arch="aarch64"))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("arch==arm64", None),
        ("arch == ARM64", None),
        ("arch!=x86_64", None),
        ("arch==amd64", "the constraint arch==amd64 is not met (the node's arch is aarch64)"),
        ("class==edge", None),
        ("class!=edge", "the constraint class!=edge is not met (the node's class is Edge)"),
        ("name==pi", None),
        ("id==uid-pi", None),
        ("device==raspberry_pi_4", None),
        ("device==Raspberry_Pi*", None),
        (
            "device==raspberry_pi_5*",
            "the constraint device==raspberry_pi_5* is not met (the node's device is raspberry_pi_4)",
        ),
        (
            "device!=raspberry*",
            "the constraint device!=raspberry* is not met (the node's device is raspberry_pi_4)",
        ),
        ("zone==garden", None),
        ("label.zone==garden", None),
        ("label.arch==mine", None),
        ("zone!=garden", "the constraint zone!=garden is not met (the node's zone is garden)"),
        ("rack==1", "the constraint rack==1 is not met (the node has no value for rack)"),
        ("rack!=1", None),
        ("zone==", "the constraint zone== is not met (the node's zone is garden)"),
    ],
)
def test_a_constraint_is_met_or_says_why_not(text, reason) -> None:
    assert explain(parse_constraint(text), PI) == reason


def test_a_label_without_a_value_is_told_as_such() -> None:
    assert (
        explain(parse_constraint("rack==1"), node(labels={"rack": ""}))
        == "the constraint rack==1 is not met (the node's rack is empty)"
    )


@pytest.mark.parametrize(
    "text", ["", "zone", "zone=garden", "==x", "a b==c", "zone>3", "label.==x", "x" * 64 + "==1"]
)
def test_what_is_no_constraint_says_what_would_be(text) -> None:
    with pytest.raises(ValueError, match=r"KEY==VALUE|has no label name"):
        parse_constraint(text)


@given(st.text(max_size=400))
def test_any_text_is_a_constraint_or_refused(text) -> None:
    try:
        read = parse_constraint(text)
    except ValueError:
        return
    assert parse_constraint(read.text) == read


@pytest.mark.parametrize(
    ("availability", "why"),
    [
        (Availability.CORDONED, "an administrator has cordoned the node"),
        (Availability.DRAINING, "an administrator has drained the node"),
    ],
)
def test_a_node_that_takes_no_work_says_who_wants_that(availability: Availability, why: str) -> None:
    row = node(availability=availability)
    refusal = refuse(demand_of(workload().spec), row, facts_of(row), Usage())
    assert refusal is not None
    assert refusal.reason == why


@pytest.mark.parametrize(
    ("capabilities", "lent", "why"),
    [
        (("device",), (Lent("gpio"), Lent("i2c")), None),
        (
            ("device",),
            (),
            (
                "the node's owner does not share i2c: SWARM_DEVICES on the node lists the devices that"
                " workloads may use"
            ),
        ),
        ((), (Lent("i2c"),), "the node's join token did not allow device"),
        (
            ("device",),
            (Lent("i2c", "there is no /dev/i2c-*"),),
            "i2c cannot be used on the node: there is no /dev/i2c-*",
        ),
    ],
)
def test_work_with_a_device_goes_where_that_is_lent_allowed_and_there(capabilities, lent, why) -> None:
    row, demand = node(capabilities=capabilities), demand_of(spec(devices=("i2c",)))
    refusal = refuse(demand, row, facts_of(row, lent=lent), Usage())
    assert refusal == (None if why is None else NodeRefusal("device", why))


@pytest.mark.parametrize(
    ("lent", "why"),
    [
        (Lent("films", path="/srv/films"), None),
        (
            Lent("films"),
            (
                "the node does not share the host folder films; to share it, run  swarmlet share films=/PATH"
                "  on that node"
            ),
        ),
        (
            Lent("films", "it is gone", path="/srv/films"),
            "the host folder films cannot be used on the node: it is gone",
        ),
        (
            Lent("films", "", path="/srv/films", read_only=True),
            "the node shares the host folder films read-only",
        ),
    ],
)
def test_work_with_a_folder_goes_where_that_is_lent(lent, why) -> None:
    row, demand = node(), demand_of(spec(kind=Kind.PROCESS, folders=(Folder("films", "/films"),)))
    refusal = refuse(demand, row, facts_of(row, lent=(lent,)), Usage())
    assert refusal == (None if why is None else NodeRefusal("folder", why))


@pytest.mark.parametrize(
    ("health", "ailments", "why"),
    [
        (Health.FAILING, ("disk-read-only", "hot"), "the node's disk is read-only"),
        (Health.FAILING, ("low-voltage",), "the node's disk is full or not writable"),
        (Health.FAILING, (), "the node's disk is full or not writable"),
        (Health.DEGRADED, ("hot",), None),
    ],
)
def test_a_node_whose_disk_takes_nothing_gets_no_work_and_says_why(health, ailments, why) -> None:
    refusal = refuse(demand_of(workload().spec), PI, facts_of(PI, health, ailments=ailments), Usage())
    assert (refusal and refusal.reason) == why


@pytest.mark.parametrize(
    ("row", "expected"),
    [
        (node(), (4, 7600.0)),
        (node(profile=profile(memory_gb=1.0)), (4, 850.0)),
        (node(profile=profile(memory_gb=0.1)), (4, 0.0)),
        (node(limits={"memory_mb": 512.0, "cpu_cores": 2.0}), (2, 512.0)),
        (node(limits={"memory_mb": 99_999.0, "cpu_cores": 99.0}), (4, 8000.0)),
        (node(profile=profile(cores=None, memory_gb=None)), (None, None)),
        (
            node(profile=profile(cores=None, memory_gb=None), limits={"memory_mb": 5.0, "cpu_cores": 1.0}),
            (1, 5.0),
        ),
    ],
)
def test_a_node_lends_its_limits_or_its_hardware_less_a_reserve(row, expected) -> None:
    assert capacity_of(row)[:2] == expected


def crowd(limits: dict[str, float], kinds: list[Kind], asked: Kind) -> str:
    """Say why a node of today, with work that states no need, takes no more of it."""
    row, usage = node(limits=limits, capabilities=("docker",), profile=profile(engine="docker 27")), Usage()
    for _ in kinds:
        usage = usage.plus(Resources())
    image = {"image": "a", "command": ()} if asked is Kind.CONTAINER else {}
    demand = demand_of(workload(kind=asked, **image).spec)
    refused = refuse(demand, row, facts_of(row), usage)
    for _ in kinds:
        usage = usage.minus(Resources())
    assert usage == Usage()
    return refused.reason if refused else ""


def test_small_programs_that_state_no_need_run_side_by_side_on_a_limited_node() -> None:
    lent = {"memory_mb": 256.0}
    process, container = Kind.PROCESS, Kind.CONTAINER
    assert crowd(lent, [process] * 7, process) == ""
    assert (
        crowd(lent, [process] * 8, process)
        == "32 MB requested (the default without --memory), 0 of 256 MB free"
    )
    assert crowd({"cpu_cores": 0.5}, [process] * 7, process) == ""
    assert crowd(lent, [container] * 7, container) == ""
    both = [container] * 4 + [process] * 4
    assert crowd(lent, both, container) == "32 MB requested (the default without --memory), 0 of 256 MB free"


def test_python_goes_where_its_packages_run() -> None:
    made = (Packages(Interpreter("cp311", "manylinux_2_36_x86_64"), (File("a.whl", "0" * 64, 1),)),)
    demand = demand_of(spec(kind=Kind.PYTHON, packages=made))

    def told(python: Interpreter | None) -> NodeRefusal | None:
        row = node(profile=msgspec.structs.replace(profile(), python=python))
        return refuse(demand, row, facts_of(row), Usage())

    assert told(Interpreter("cp311", "manylinux_2_41_x86_64")) is None
    refused = told(Interpreter("cp313", "musllinux_1_2_armv7l"))
    assert refused is not None
    assert refused.filter == "packages"
    assert "Python 3.13 on armv7l with musl, for which no packages were uploaded" in refused.reason


@pytest.mark.parametrize(
    ("glibc", "reason"),
    [
        ("manylinux_2_41_x86_64", ""),
        ("manylinux_2_31_x86_64", "for which no packages were uploaded"),
        ("manylinux_2_41_aarch64", "for which no packages were uploaded"),
        (msgspec.UNSET, "agent found no glibc"),
    ],
)
def test_a_standalone_python_goes_where_the_machines_glibc_runs_it(glibc, reason) -> None:
    build = File("cpython.tar.gz", "0" * 64, 1, unpack=True)
    made = (Packages(Interpreter("cp312", "manylinux_2_36_x86_64"), (build,)),)
    own = Interpreter("cp313", "musllinux_1_2_x86_64")
    row = node(profile=msgspec.structs.replace(profile(), python=own, glibc=glibc))
    facts = facts_of(row)
    refused = refuse(demand_of(spec(kind=Kind.PYTHON, packages=made)), row, facts, Usage())
    assert reason in refused.reason if reason else refused is None


def test_a_node_whose_python_is_closed_to_workloads_takes_none_that_is_python() -> None:
    row = node(profile=msgspec.structs.replace(profile(), python_closed="/root"))

    def told(kind: Kind) -> NodeRefusal | None:
        return refuse(demand_of(spec(kind=kind)), row, facts_of(row), Usage())

    refused = told(Kind.PYTHON)
    assert refused is not None
    assert refused.filter == "python"
    assert "/root is not accessible to every user" in refused.reason
    assert (
        "start the node's agent with a Python that every user can read, or use a container" in refused.reason
    )
    assert told(Kind.PROCESS) is None


def test_files_that_are_more_than_a_node_lends_go_elsewhere() -> None:
    demand = demand_of(spec(files=(File("data", "1", 120_000_000),)))
    row = node(limits={"storage_gb": 0.1})
    refused = refuse(demand, row, facts_of(row), Usage())
    assert refused == NodeRefusal(
        "storage", "the workload's files need 120.0 MB, and the node allows 100 MB of disk"
    )
    assert refuse(demand, node(), facts_of(node()), Usage()) is None


T4, DARK = Gpu("NVIDIA T4", 16_000), Gpu("NVIDIA T4", lacks="the GPU's driver is not loaded")


@pytest.mark.parametrize(
    ("there", "allowed", "taken", "asked", "why"),
    [
        ((T4, T4), True, 1, 1, None),
        ((T4, T4), True, 2, 1, "1 GPU requested, 0 of 2 free"),
        ((T4, T4, DARK), True, 0, 3, "3 GPUs requested, 2 of 2 free"),
        ((T4,), False, 0, 1, "the node's join token did not allow gpu"),
        ((), True, 0, 1, "the node has no GPU"),
        ((DARK,), True, 0, 1, "workloads cannot use the node's GPU: the GPU's driver is not loaded"),
        ((), False, 0, 0, None),
    ],
)
def test_gpus_are_whole_and_each_is_the_work_of_one(there, allowed, taken, asked, why) -> None:
    row = node(profile=profile(gpus=there), capabilities=("gpu",) if allowed else ())
    usage = Usage().plus(Resources(gpus=taken))
    demand = demand_of(workload(resources=Resources(gpus=asked)).spec)
    refused = refuse(demand, row, facts_of(row), usage)
    assert (refused and refused.reason) == why
    assert usage.minus(Resources(gpus=taken)) == Usage()


def test_a_node_without_a_gpu_is_no_place_for_work_with_gpus_however_idle_it_is() -> None:
    """A daemon does not wait for a replica there."""
    asked = demand_of(workload(resources=Resources(gpus=1)).spec)
    assert barred(asked, facts_of(node())) == NodeRefusal("gpu", "the node has no GPU")


def test_work_that_needs_no_gpu_would_rather_go_where_none_is() -> None:
    plain, rich = facts_of(node()), facts_of(node(profile=profile(gpus=(T4,)), capabilities=("gpu",)))
    assert sum(worth(plain, Usage(), Resources(), 0, 0)) > sum(worth(rich, Usage(), Resources(), 0, 0))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("gpu_model==nvidia*", None),
        (
            "gpu_model==NVIDIA A100",
            "the constraint gpu_model==NVIDIA A100 is not met (the node's gpu_model is NVIDIA T4)",
        ),
    ],
)
def test_a_model_of_gpu_can_be_asked_for(text, reason) -> None:
    assert explain(parse_constraint(text), node(profile=profile(gpus=(T4, T4)))) == reason
    assert (
        explain(parse_constraint(text), node())
        == f"the constraint {text} is not met (the node has no value for gpu_model)"
    )


@pytest.mark.parametrize(
    ("wheel", "is_program"), [("a-1-py3-none-any.whl", False), ("a-1-cp311-abi3-linux_x86_64.whl", True)]
)
def test_packages_with_machine_code_need_a_disk_that_runs_programs(wheel: str, is_program: bool) -> None:
    packages = Packages(Interpreter("cp311"), (File(path=wheel, digest="0" * 64, size=1),))
    assert demand_of(spec(kind=Kind.PYTHON, packages=(packages,))).own_program is is_program
