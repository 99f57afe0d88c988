"""The price of a deployment takes a few lines, however many amounts there are."""

from swarmlet.client.deploy.image_fetch import describe_downloads
from swarmlet.model.deployment_view import Download


def test_the_most_common_amounts_have_a_line_each_and_all_are_added_up():
    many = Download(tuple(f"shop{number}" for number in range(100)), 19_000, 24_000_000, 0)
    single = [Download((f"pi{number}",), number * 1_000_000, number * 1_000_000, 0) for number in range(1, 7)]
    assert list(describe_downloads([many, *single])) == [
        "shop0, shop1, shop2 and 97 more each download 19 kB (24 MB without deltas)",
        *(f"pi{number} downloads {number} MB" for number in range(1, 5)),
        "pi5, pi6: at most 6 MB each",
        "in all, 106 nodes download 23 MB",
    ]
