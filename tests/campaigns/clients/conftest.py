import subprocess
from collections.abc import Iterator

import pytest
from cluster import Cluster
from drivers import DRIVERS, start


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    nodes = Cluster(tmp_path_factory.mktemp("cluster"))
    try:
        nodes.start()
        yield nodes
    finally:
        nodes.stop()


@pytest.fixture(scope="module", params=DRIVERS)
def driver(request: pytest.FixtureRequest) -> Iterator[subprocess.Popen[str]]:
    with start(DRIVERS[request.param]) as process:
        yield process
