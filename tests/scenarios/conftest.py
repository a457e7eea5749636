"""One cluster with access control enabled serves all tests. Each test has its own ledgers and directory."""

import subprocess

import pytest

from admission import Kubernetes
from shell import ROOT, Cluster, Workspace
from signing import Cosign, Log


def pytest_addoption(parser):
    parser.addoption("--long", action="store_true", help="also run the tests whose tools take minutes to build")


def pytest_generate_tests(metafunc):
    if "cosign_version" in metafunc.fixturenames:
        metafunc.parametrize("cosign_version", ["3.0.4", "3.1.3"] if metafunc.config.option.long else ["3.0.4"])


def pytest_ignore_collect(collection_path, config):
    return (collection_path.name == "test_keyless.py" and not config.option.long) or None


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster.sh("quorate access close --yes")
        yield cluster


@pytest.fixture(scope="session")
def kubernetes(tmp_path_factory):
    with Kubernetes(tmp_path_factory.mktemp("kubernetes")) as kubernetes:
        yield kubernetes


@pytest.fixture
def work(cluster, tmp_path):
    with Workspace(cluster, tmp_path) as work:
        yield work


@pytest.fixture
def log(work):
    return Log(work)


@pytest.fixture
def cosign(log, cosign_version):
    return Cosign(log, cosign_version)


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.stats.get("skipped", []):
        subprocess.run([ROOT / "tools/skip", f"{report.nodeid}: {report.longrepr[2]}"], check=True)
