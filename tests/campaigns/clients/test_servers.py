"""Runs an application with the Python client in real web servers, which import it and then fork their workers."""

import os
import signal
import socket
import subprocess
from pathlib import Path

import httpx
import pytest
from cluster import PATIENCE, Cluster

APPLICATION = """
import uuid
from paxbank import Client

bank = Client(deadline=30)
bank.unit()

def application(_, respond):
    name = uuid.uuid4().hex[:12]
    result = bank.sell_card(f"card-{name}", 1, reference=name)
    respond("200 OK", [])
    return [repr(result).encode()]
"""

SERVERS = {
    "uwsgi": "uwsgi --master --processes 2 --http-socket fd://{fd} --module shop",
    "gunicorn": "gunicorn --preload --threads 2 --bind fd://{fd} shop",
    "gevent": "gunicorn --preload --worker-class gevent --bind fd://{fd} shop",
}


@pytest.mark.parametrize("name", SERVERS)
def test_workers_pay_over_tls_after_a_call_at_import(name: str, cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(APPLICATION)
    settings = {f"PAXBANK_{key.upper()}": value for key, value in cluster.settings("north").items()}
    env = os.environ | settings | {"HOME": str(tmp_path)}

    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        command = SERVERS[name].format(fd=listener.fileno()).split()
        with subprocess.Popen(command, cwd=tmp_path, env=env, pass_fds=[listener.fileno()], process_group=0) as server:
            try:
                for _ in range(3):
                    assert httpx.get(url, timeout=PATIENCE, trust_env=False).text.startswith("Paid(")
            finally:
                os.killpg(server.pid, signal.SIGKILL)
