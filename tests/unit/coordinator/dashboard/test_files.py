"""The page is small, its libraries are whole and unchanged, and it is all there."""

from __future__ import annotations

import base64
import hashlib
import re
from pathlib import Path

import pytest

from swarmlet.coordinator.dashboard import files
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.states import AssignmentState, WorkloadState

PLACE = Path(files.__file__).parent / "static"
#: As published: htm 3.1.1 with Preact 10.5.14 and its hooks, uPlot 1.6.31, Debian's xterm.js 5.5.0-4
#: and CodeMirror 5.65.0.
VENDORED = {
    "codemirror.js": "30e2f44f1dc3a9eb04c30a28dd754c56fb2f6b3528863e9ed09f99ae7043095c",
    "codemirror.css": "b7d4c4d0fb61052f14659168297c284c93a2e12a3d2e91c8380675f1015317cd",
    "codemirror_yaml.js": "7293d5833ce902dc73d19839f1f600b5b7e0f89d016cd6657e2cfe4827fa89ea",
    "preact.js": "2ad4f06c517e968b6382c26262363ebb89ebd7bcf3f7dc29a8368fe5b542861b",
    "uplot.js": "2d27e8ad3d228164525ce213f9dc716f39b4e3aee0cc773fb3491c96cf4921a2",
    "uplot.css": "df630c6a8d6f8eeaff264b50f73ce5b114f646ffd9a0bb74f049b0a00135fa04",
    "xterm.js": "b057fe1fa46e92ac20426ab0475a2f5ec2f6ec76f30702f07f1351fe6a42aad2",
    "xterm.css": "ba8e6985669488981ccf40c0cefe3aba80722cb6c92de7ad628b0bd717faf2b6",
    "xterm_fit.js": "653fa99d8fee8c21a846521b7b4f435bc40a03d7116d08fd97a5180136fcb0c6",
}
#: The modules from before `make lint` checked JavaScript. All others begin with `// @ts-check`.
UNTYPED = """
add asked backups carriers coordinators credentials deploy each events home graph library logs main
node nodes notifications parts people problems recovery run search selection shell storage terminal transfers
updates versions waiting why wire work workload workloads
"""
#: What came with Safari 16 or later, and breaks a page without it.
TOO_NEW = {
    "js": (
        r"\(\?<[=!]", r"\bstatic\s*\{", r"/[dgimsy]*v[dgimsy]*\.(test|exec)\(", r"\bimport\b.*\bwith\s*\{",
        r"\.(toSorted|toReversed|toSpliced|with|isWellFormed|union|intersection|difference|isSubsetOf)\(",
        r"\.(requestSubmit|showPicker|showPopover|checkVisibility|bytes|toBase64|fromBase64)\(",
        r"\.(keys|values|entries)\(\)\.(map|filter|find|some|every|reduce|forEach|toArray)\(",
        r"\b((Object|Map)\.groupBy|Array\.fromAsync|Promise\.(withResolvers|try)|URL\.(canParse|parse))\b",
        r"\b(AbortSignal\.(timeout|any)|RegExp\.escape|Intl\.DurationFormat|requestIdleCallback)\b",
        r"\b(OffscreenCanvas|(De)?[cC]ompressionStream|Temporal\.)", r"for await \(.* of \w+\.body\)",
    ),
    "css": (
        r"&", r"@(container|scope|property|starting-style)\b", r"@media[^{]*[<>]", r"\bsubgrid\b",
        r"\b(color-mix|light-dark)\(", r"\(from ", r"\d(lh|cq[whib])\b",
    ),
}  # fmt: skip


def own() -> dict[str, str]:
    """Return the text of the page's own modules."""
    return {path.name: path.read_text() for path in PLACE.glob("*.js")}


def test_libraries_are_as_they_were_published() -> None:
    found = {
        path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in (PLACE / "vendor").iterdir()
    }
    assert {name: found.get(name) for name in VENDORED} == VENDORED
    assert found.keys() - VENDORED.keys() == {"LICENCES.txt", "icons.js"}


def test_the_first_view_is_small_and_so_is_what_is_loaded_later() -> None:
    sizes = {name: len(file.packed) for name, file in files.files().items()}
    first = ["index.html", *re.findall(r'(?:href|src)="([^"]+)"', (PLACE / "index.html").read_text())]
    for name in first:  # a browser asks for all of them at once, not along a chain of imports
        assert {*re.findall(r'from "\./([^"]+)"', own().get(name, ""))} <= {*first}, name
    assert {"deploy.js", "vendor/codemirror.js", "vendor/uplot.js", "vendor/xterm.js"} <= sizes.keys() - {
        *first
    }
    assert sum(sizes[name] for name in {*first}) < 80_000
    assert sum(sizes.values()) < 375_000  # the editor has 110 kB of that, and the terminal 75


def test_the_policy_lets_the_script_inside_the_page_run() -> None:
    (script,) = re.findall(r"<script>(.*)</script>", (PLACE / "index.html").read_text())
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    assert f"'sha256-{digest}'" in files.HEADERS["Content-Security-Policy"]


@pytest.mark.parametrize("suffix", TOO_NEW)
def test_nothing_needs_a_safari_after_15_4(suffix: str) -> None:
    for path in PLACE.rglob(f"*.{suffix}"):
        text = path.read_text()
        if path.name == "xterm.js":  # it does without these two where they are missing
            text = re.sub("OffscreenCanvas|requestIdleCallback", "", text)
        assert [one for one in TOO_NEW[suffix] if re.search(one, text)] == [], path.name


def test_new_modules_are_linted_and_typed() -> None:
    unchecked = {name for name, text in own().items() if not text.startswith("// @ts-check")}
    assert unchecked <= {f"{name}.js" for name in UNTYPED.split()}


def test_each_icon_that_is_named_exists() -> None:
    named = {name for text in own().values() for name in re.findall(r'(?:Icon} name|icon)="([\w-]+)"', text)}
    assert named <= {*re.findall(r'^"([\w-]+)":', (PLACE / "vendor/icons.js").read_text(), re.MULTILINE)}


def test_each_module_that_is_imported_exists() -> None:
    for name, text in own().items():
        for module in re.findall(r'(?:from |import\()"\./([^"]+)"', text):
            assert (PLACE / module).is_file(), f"{name} imports {module}"


def test_each_state_has_a_colour_and_a_symbol_of_its_own() -> None:
    looks = own()["parts.js"].partition("const LOOKS = {")[2].partition("};")[0]
    states = {*NodeState, *Availability, *WorkloadState, *AssignmentState} - {Availability.ACTIVE}
    assert states <= set(re.findall(r"(\w+): \[", looks))
