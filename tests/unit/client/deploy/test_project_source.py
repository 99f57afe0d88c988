"""Clones of one repository are one project, and so is one folder."""

from __future__ import annotations

import subprocess

import pytest

from swarmlet.client.deploy.project_source import find_source, name_repository


@pytest.mark.parametrize(
    "remote",
    [
        "https://git.example.com/team/shop.git",
        "https://git.example.com/Team/Shop/",
        "https://ci:s3cret@git.example.com:8443/team/shop",
        "https://ci:s3/c@r:et@git.example.com/team/shop?token=s3cret",
        "git@git.example.com:team/shop.git",
        "git.example.com:/team/shop",
        "ssh://git@git.example.com:2222/team/shop.git",
    ],
)
def test_all_urls_of_a_remote_give_one_name_without_the_login(remote) -> None:
    assert name_repository(remote, "") == "git.example.com/team/shop"
    assert name_repository(remote, "deploy/Docker/") == "git.example.com/team/shop/deploy/Docker"


@pytest.mark.parametrize("remote", ["/srv/git/shop.git", "../shop", "file:///srv/git/shop.git", "origin"])
def test_a_local_remote_names_no_repository(remote) -> None:
    assert name_repository(remote, "docker/") == ""


def make_checkout(folder, remote):
    (folder / "docker").mkdir(parents=True)
    subprocess.run(["git", "init", "-q", folder], check=True)
    subprocess.run(["git", "-C", folder, "remote", "add", "origin", remote], check=True)
    return find_source(folder / "docker")


def test_a_project_is_known_by_its_repository_or_else_by_its_folder(tmp_path, monkeypatch) -> None:
    shop = make_checkout(tmp_path / "shop", "git@git.example.com:team/shop.git")
    assert shop.repository == "git.example.com/team/shop/docker"
    assert shop.is_same_project(make_checkout(tmp_path / "clone", "https://git.example.com/team/shop"))
    assert not shop.is_same_project(make_checkout(tmp_path / "wiki", "https://git.example.com/team/wiki"))
    assert not shop.is_same_project(find_source(tmp_path / "shop"))
    (tmp_path / "link").symlink_to("shop")
    monkeypatch.setenv("PATH", "")
    without_git = find_source(tmp_path / "link/docker")
    assert (without_git.repository, shop.is_same_project(without_git)) == ("", True)
    assert not shop.is_same_project(find_source(tmp_path / "clone/docker"))
