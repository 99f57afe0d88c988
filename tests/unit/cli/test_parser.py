"""Mistakes on the command line get the nearest thing that would have worked."""

from __future__ import annotations

import pytest

from swarmlet.cli import cluster, node
from swarmlet.cli.parser import Parser, add_common, add_output, parse
from swarmlet.errors import Exit, SwarmletError
from swarmlet.tokens.access import Invitation, invitation_text, token_text


@pytest.fixture
def parser() -> Parser:
    top = Parser(prog="prog")
    commands = top.add_subparsers(required=True, metavar="COMMAND", parser_class=Parser)
    nodes = commands.add_parser("nodes").add_subparsers(required=True, metavar="COMMAND", parser_class=Parser)
    ls = nodes.add_parser("ls")
    add_common(ls)
    add_output(ls)
    ls.add_argument("--expires")
    return top


def test_an_unknown_option_names_its_near_miss(parser: Parser) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(parser, ["nodes", "ls", "--expirs", "1h"])
    assert caught.value.code == "SWL-400"
    assert caught.value.exit_code is Exit.USAGE
    assert "--expirs" in caught.value.what
    assert "--expires" in caught.value.next


def test_an_unknown_command_names_its_near_miss(parser: Parser) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(parser, ["nodse", "ls"])
    assert "nodse" in caught.value.what
    assert "did you mean  nodes" in caught.value.next


@pytest.mark.parametrize(
    ("word", "meant"),
    [
        ("drain", "nodes drain"),
        ("recover", "cluster recover  or  stratoswarm nodes recover"),
    ],
)
def test_a_command_without_its_group_names_the_group(word: str, meant: str) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(cluster.build(), [word, "x"])
    assert caught.value.next == f"did you mean  stratoswarm {meant} ?"


@pytest.mark.parametrize(
    "text",
    [
        invitation_text(Invitation(("a:1",), bytes(32), b"\xfb\xef\xbe" * 9)),
        token_text(b"\xfb\xef\xbe\xfa" * 8),
    ],
)
def test_a_line_of_a_broken_secret_may_begin_with_a_hyphen(text: str) -> None:
    assert "--" in text
    for cut in range(len("swarm_user_"), len(text) - 2):
        args, _ = parse(cluster.build(), ["login", text[:cut], text[cut:], "--name", "home"])
        assert ("".join(args.invitation).replace(" ", ""), args.name) == (text, "home")
    with pytest.raises(SwarmletError, match="has no option --nmae"):
        parse(cluster.build(), ["login", text, "--nmae", "home"])


@pytest.mark.parametrize("words", [["join", "swarm_join_secret"], ["swarm_join_secret"]])
def test_a_token_without_its_option_is_not_repeated(words: list[str]) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(node.build(), words)
    assert "secret" not in str(caught.value)
    assert "swarmlet join --token TOKEN" in caught.value.next


def test_an_unknown_sub_command_names_its_parent(parser: Parser) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(parser, ["nodes", "lst"])
    assert "prog nodes has no command lst" in caught.value.what


def test_a_missing_value_is_a_usage_error(parser: Parser) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(parser, ["nodes", "ls", "-o"])
    assert caught.value.code == "SWL-400"


def test_what_follows_two_dashes_is_left_alone_for_a_command_that_runs_it(parser: Parser) -> None:
    work = parser._subparsers._group_actions[0].add_parser("run")  # type: ignore[union-attr]
    work.takes_command = True
    add_output(work)
    namespace, rest = parse(parser, ["run", "-o", "json", "--", "sh", "-c", "echo --expirs", "--"])
    assert namespace.output == "json"
    assert rest == ("sh", "-c", "echo --expirs", "--")


def test_for_every_other_command_two_dashes_end_the_options(parser: Parser) -> None:
    show = parser._subparsers._group_actions[0].add_parser("show")  # type: ignore[union-attr]
    add_output(show)
    show.add_argument("which")
    namespace, rest = parse(parser, ["show", "-o", "json", "--", "-x"])
    assert (namespace.which, rest) == ("-x", ())
    for words in (["show", "a", "--", "--output"], ["nodes", "ls", "--", "a"], ["nodes", "ls", "a"]):
        with pytest.raises(SwarmletError, match=f"does not accept the argument {words[-1]}"):
            parse(parser, words)
    assert parse(parser, ["nodes", "ls", "--"])[1] == ()


@pytest.mark.parametrize(("value", "near"), [("yml", "yaml"), ("jsn", "json"), ("wid", "wide")])
def test_a_value_that_is_none_of_the_choices_names_its_near_miss(
    parser: Parser, value: str, near: str
) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(parser, ["nodes", "ls", "--output", value])
    assert caught.value.exit_code is Exit.USAGE
    assert value in caught.value.what
    assert f"did you mean  --output {near}" in caught.value.next


def test_a_value_that_is_near_to_nothing_names_all_choices(parser: Parser) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(parser, ["nodes", "ls", "-o", "4711"])
    assert "table, wide, json, yaml, name" in caught.value.what
    assert "--help" in caught.value.next


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (["sleep", "60"], "stratoswarm run -- sleep 60 "),
        (["alpine", "ls", "-l", "a b"], "stratoswarm run alpine -- ls -l 'a b' "),
        (["ls", "-l"], "stratoswarm run -- ls -l "),
        (["alpine", "echo", "-e", "A=b"], "stratoswarm run IMAGE -- COMMAND... "),
        (["--name", "x", "alpine", "sh"], "stratoswarm run -- alpine sh "),
        (["--recursive", "ls"], "after  -- :  stratoswarm run -- COMMAND --recursive"),
        (["--recursive"], "after  -- :  stratoswarm run -- COMMAND --recursive"),
        (["--replica", "3", "alpine"], "did you mean  --replicas ?"),
        (["--replica", "3", "alpine"], "after  -- "),
    ],
)
def test_a_command_without_its_dashes_is_told_of_them(words: list[str], hint: str) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(cluster.build(), ["run", *words])
    assert caught.value.exit_code is Exit.USAGE
    assert hint in caught.value.next


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--versoin"], "has no option --versoin"),
        (["--data-dir", "c", "nodes", "ls"], "--data-dir must come after the command"),
        (["nodes", "rm", "vm", "--bl"], "has no option --bl"),
    ],
)
def test_an_option_is_written_out_and_behind_its_command(words: list[str], said: str) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(cluster.build(), words)
    assert said in caught.value.what


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        (["join", "-t", "x"], "--timeout or --token or --token-file"),
        (["run", "-v"], "swarmlet --version"),
        (["run", "--version"], "swarmlet --version"),
    ],
)
def test_a_letter_is_answered_with_the_options_that_begin_with_it(words: list[str], meant: str) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse(node.build(), words)
    assert caught.value.next.startswith(f"did you mean  {meant} ?")


@pytest.mark.parametrize("words", [["--fast"], ["--fast", "7"], ["-x"]])
def test_an_option_of_a_script_is_told_where_it_belongs(words: list[str]) -> None:
    with pytest.raises(SwarmletError) as refused:
        parse(cluster.build(), ["run", "--python", "hello.py", *words])
    assert refused.value.next.startswith(f"stratoswarm run --python hello.py -- {' '.join(words)}")


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ("port-forward hv --replica 2 18190:20337", {"workload": "hv", "ports": "18190:20337", "replica": 2}),
        ("cp a.txt --replica=3 -q hv:", {"paths": ["a.txt", "hv:"], "replica": 3, "quiet": True}),
        ("stop a --no-wait b", {"workload": ["a", "b"], "no_wait": True}),
        ("nodes label pi -q floor=1 room-", {"node": "pi", "labels": ["floor=1", "room-"]}),
        ("cp a.txt --replica 3 -- -b hv:", {"paths": ["a.txt", "-b", "hv:"], "replica": 3}),
        ("logs hv -fn5", {"workload": "hv", "follow": True, "tail": 5}),
        ("logs -fn 5 hv", {"workload": "hv", "follow": True, "tail": 5}),
        ("exec hv --replica 2 -- ls -q", {"workload": "hv", "replica": 2, "quiet": False}),
    ],
)
def test_options_may_stand_between_the_arguments(words: str, meant: dict[str, object]) -> None:
    namespace, _ = parse(cluster.build(), words.split())
    assert {name: getattr(namespace, name) for name in meant} == meant


def test_an_option_between_arguments_still_needs_its_value_and_its_name() -> None:
    with pytest.raises(SwarmletError, match="--replica"):
        parse(cluster.build(), ["port-forward", "hv", "--replica", "--address", "::1", "80"])
    with pytest.raises(SwarmletError, match="--replca"):
        parse(cluster.build(), ["port-forward", "hv", "--replca", "2", "80"])


@pytest.mark.parametrize(
    ("word", "option"), [("\u2013name", "--name"), ("\u2014e=A", "-e"), ("\u2013", "--")]
)
def test_a_dash_in_the_place_of_hyphens_is_named(word: str, option: str) -> None:
    with pytest.raises(SwarmletError, match="starts with the dash") as caught:
        parse(cluster.build(), ["run", word, "x"])
    assert caught.value.fields["hint"] == f"type it again:  {option}"
