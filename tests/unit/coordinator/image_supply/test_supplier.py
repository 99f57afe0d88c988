"""The coordinator fetches images once, makes deltas that rebuild them, and says why if it cannot."""

import asyncio
import os
import random
import socket
import ssl
import time

import aiohttp.connector
import pytest

from swarmlet import _native
from swarmlet.coordinator.content_store import KEPT_S, Content
from swarmlet.coordinator.control.images.prices import add_up
from swarmlet.coordinator.image_supply import registry_client, supplier
from swarmlet.coordinator.image_supply.stored_images import choose_entry, read_image
from swarmlet.coordinator.image_supply.supplier import Question, Supplier
from swarmlet.link import deltas
from swarmlet.model.oci import Part, Platform
from swarmlet.model.pulls import SPARE
from tests.fakes.tls_registry import TlsRegistry, hash_bytes, make_image, make_layer

AMD64 = "linux/amd64"
NOISE = random.Random(1).randbytes(300_000)
BASE, OLD, NEW = (make_layer({"file": data}) for data in (NOISE[::-1], NOISE, NOISE[:9] + b"new" + NOISE[9:]))


@pytest.fixture
def content(tmp_path):
    return Content(tmp_path / "content")


@pytest.fixture
def source(content, tmp_path):
    made = Supplier(content, tmp_path / "listing.json")
    yield made
    made.close()


@pytest.fixture
def registry(tmp_path, monkeypatch):
    with TlsRegistry(socket.socket(), "127.0.0.1", tmp_path).serving() as made:
        trusting = ssl.create_default_context(cafile=made.certificate)
        monkeypatch.setattr(aiohttp.connector, "_SSL_CONTEXT_VERIFIED", trusting)
        monkeypatch.setattr(supplier, "is_local_registry", lambda _: False)
        monkeypatch.setenv("no_proxy", "*")
        yield made


def store(content, *layers):
    digest, files = make_image(layers, 1)
    for own, data in files.items():
        content.add_whole(own, len(data), [data])
    return digest


def ask(source, name="", pushed="", held=(), login=""):
    return run(source.answer(Question(name, pushed, AMD64, tuple(held)), login))


def run(answering):
    async def finish():
        answer = await answering
        for transport in [*asyncio.get_running_loop()._transports.values()]:
            transport.abort()  # the loop ends before TLS has said goodbye
        return answer

    return asyncio.run(finish())


def rebuild(content, offer, *layers):
    """Return the layers that the deltas of an offer yield on a node with some layers."""
    (old := content.directory.parent / "old").write_bytes(
        b"".join(next(one for one in layers if hash_bytes(one) == own.digest) for own in offer.old_layers)
    )
    with old.open("rb") as file:
        decoder = _native.DeltaDecoder([file.fileno()])
    found = []
    for delta in offer.deltas:
        with (content.directory / delta.digest).open("rb") as file:
            found.append(b"".join(deltas.rebuild(file, decoder, delta.layer.size)))
    return found


@pytest.mark.parametrize(
    ("old", "new", "compared"),
    [
        ((BASE, OLD), (BASE, NEW), (OLD,)),
        ((BASE, OLD), (BASE, OLD, NEW), (BASE, OLD)),
        ((OLD, BASE), (NEW, BASE), (OLD, BASE)),
    ],
    ids=["replaced", "added", "below"],
)
def test_deltas_rebuild_the_layers_that_a_node_lacks(content, source, old, new, compared):
    held = store(content, *old)
    answer = ask(source, pushed=store(content, *new), held=["f" * 64, held])
    lacking = new[next(at for at, layer in enumerate(new) if layer == NEW) :]
    assert (answer.offer.old, answer.offer.why) == (held, "")
    assert [one.digest for one in answer.offer.old_layers] == [*map(hash_bytes, compared)]
    assert rebuild(content, answer.offer, *old) == [*lacking]
    cost = add_up([answer, answer], [read_image(content, held, AMD64)])
    assert cost.size < 2000 < len(NOISE) * len(lacking) < cost.whole
    assert cost.space == sum(map(len, lacking))
    assert cost.count_needed() > SPARE + cost.space
    assert cost.adjust_to(0) == cost.adjust_to(2 * SPARE) == cost
    assert cost.adjust_to(SPARE).size == cost.whole


@pytest.mark.parametrize("data", [random.Random(2).randbytes(300_000), b"small"], ids=["unrelated", "small"])
def test_a_layer_is_sent_whole_if_a_delta_saves_nothing(content, source, data):
    held, pushed = store(content, BASE, OLD), store(content, BASE, make_layer({"file": data}))
    files = set(content.directory.iterdir())
    offer = ask(source, pushed=pushed, held=[held]).offer
    assert (offer.manifest, offer.deltas, offer.why) == (pushed, (), "")
    assert set(content.directory.iterdir()) == files


def test_a_delta_is_made_again_after_its_file_is_gone_and_not_on_a_full_disk(content, source, monkeypatch):
    held, pushed = store(content, OLD), store(content, NEW)

    async def ask_thrice():
        question = Question("", pushed, AMD64, (held,))
        (delta,) = (await source.answer(question, "")).offer.deltas
        (content.directory / delta.digest).unlink()
        with monkeypatch.context() as patch:
            patch.setattr("swarmlet.coordinator.content_store._RESERVED_BYTES", 1 << 60)
            refused = (await source.answer(question, "")).offer
        assert (refused.manifest, refused.deltas) == (pushed, ())
        assert refused.why == "the coordinator cannot make a delta: No space left on device"
        assert (await source.answer(question, "")).offer.deltas == (delta,)
        assert content.is_well(delta.digest)

    asyncio.run(ask_thrice())


def test_the_version_that_a_node_has_pulled_itself_is_fetched_by_its_digest(content, source, registry):
    registry.publish("1", make_image([BASE, OLD], 1))
    name = registry.publish("2", make_image([BASE, NEW], 2))
    offer = ask(source, name, held=[hash_bytes(registry.files["1"])]).offer
    assert offer.origin == hash_bytes(registry.files["2"])
    assert rebuild(content, offer, OLD) == [NEW]
    ask(source, name)
    assert len(registry.sent) == len(set(registry.sent)) == 9


def test_a_download_goes_on_where_it_broke_off(source, registry):
    name = registry.publish("1", make_image([make_layer({"file": random.Random(3).randbytes(7_000_000)})], 1))
    registry.cuts = [6_500_000]
    assert ask(source, name).image is not None
    assert registry.offsets[0] == 0
    assert registry.offsets[1] > 4_000_000


def test_no_offer_is_made_of_what_a_registry_refuses_damages_or_sends_in_the_clear(content, source, registry):
    digest, files = image = make_image([OLD], 1)
    name, registry.login = registry.publish("1", image), "till:right"
    assert ask(source, name, login="till:wrong").offer.why == f"{registry.address} answers 401 Unauthorized"
    registry.login, registry.elsewhere = "", f"http://{registry.address}/layer"
    assert ask(source, name).offer.why == "the registry refers to 127.0.0.1 without HTTPS"
    layer = max(files, key=lambda one: len(files[one]))
    registry.elsewhere, registry.files[layer] = "", files[layer][:-1] + b"!"
    offer = ask(source, name).offer
    assert (offer.manifest, layer[:12] in offer.why, content.has(layer)) == ("", True, False)
    registry.files[layer] = files[layer]
    assert ask(source, name).offer.manifest == digest
    elsewhere = run(source.answer(Question(name, "", "linux/arm/v7", ()), ""))
    assert elsewhere.offer.why == "the image is not made for linux/arm/v7"


def test_only_the_images_that_workloads_name_outlast_a_day(content, source, registry):
    names = [registry.publish(str(at), make_image([layer], at)) for at, layer in ((1, OLD), (2, NEW))]
    kept, gone = (ask(source, name).image for name in names)
    for file in content.directory.iterdir():
        os.utime(file, (0, time.time() - KEPT_S - 1))
    Supplier(content, content.directory.parent / "listing.json").mirror.renew(names[:1])
    content.sweep(())
    assert read_image(content, source.mirror.find(names[0], AMD64), AMD64) == kept
    assert (content.has(kept.layers[0].file), content.has(gone.layers[0].file)) == (True, False)


@pytest.mark.parametrize(
    ("name", "url", "reference"),
    [
        ("nginx", "registry-1.docker.io/v2/library/nginx", "latest"),
        ("docker.io/library/nginx:1.27", "registry-1.docker.io/v2/library/nginx", "1.27"),
        ("index.docker.io/grafana/loki:3@sha256:ab", "registry-1.docker.io/v2/grafana/loki", "sha256:ab"),
        ("shop.example:5000/till", "shop.example:5000/v2/till", "latest"),
        ("Shop.example/a/b:c", "shop.example/v2/a/b", "c"),
    ],
)
def test_a_name_leads_where_docker_would_look(name, url, reference):
    assert registry_client.find_repository(name) == f"https://{url}"
    assert registry_client.find_reference(name) == reference
    assert not registry_client.is_local_registry(name)


@pytest.mark.parametrize(
    "host", ["localhost", "localhost:5000", "localhost.:5000", "127.0.0.2:5000", "[::1]:5000", "169.254.0.9"]
)
def test_the_registry_of_a_device_itself_is_not_looked_for_on_the_coordinator(host):
    assert registry_client.is_local_registry(f"{host}/web:1")


def test_an_arm_board_gets_the_newest_variant_that_it_runs():
    entries = [Part("", 0, name, Platform("arm", variant=name)) for name in ("v5", "v7", "v6")]
    assert [choose_entry(entries, f"linux/arm/{own}").digest for own in ("v7", "v6")] == ["v7", "v6"]
