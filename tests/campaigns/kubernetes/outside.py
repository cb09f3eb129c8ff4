"""A machine outside the cluster. It reaches pods only through forwarded ports and load balancers."""

import contextlib
import itertools
import json
import os
import socket
import subprocess
import threading
from pathlib import Path

import yaml
from cluster import run


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)


class Outside:
    """A network namespace with a file of host names of its own."""

    def __init__(self, services):
        self.services = {one["metadata"]["name"]: one for one in yaml.safe_load_all(services.read_text())}
        self.hosts = Path("outside-hosts").absolute()
        self.hosts.touch()
        self.addresses = (f"10.8.0.{number}" for number in itertools.count(10))
        # This setting belongs to the test's own network namespace.
        Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
        for command in ["netns add outside", "link add name outside type veth peer name eth0 netns outside",
                        "address add 10.8.0.1/24 dev outside", "link set outside up", "-n outside link set lo up",
                        "-n outside address add 10.8.0.2/24 dev eth0", "-n outside link set eth0 up",
                        "-n outside route add 10.7.0.0/24 via 10.8.0.1"]:
            run("ip", *command.split())

    def forward(self, port, pods, address="10.8.0.1"):
        """Passes the connections to a port on to these pods in turn. Returns the address."""
        def serve(listener):
            for turn in itertools.count():
                near, _ = listener.accept()
                try:
                    far = socket.create_connection((pods()[turn % len(pods())].ip, port))
                except OSError:
                    near.close()
                    continue
                in_background(copy, near, far)
                in_background(copy, far, near)

        in_background(serve, socket.create_server((address, port)))
        return f"{address}:{port}"

    def expose(self, cluster, name):
        """Gives a service of the type LoadBalancer an address, and returns it."""
        service, address = self.services[name], next(self.addresses)
        assert service["spec"]["type"] == "LoadBalancer"
        run("ip", "address", "add", f"{address}/24", "dev", "outside")
        for port in service["spec"]["ports"]:
            assert {pod.ports[port["targetPort"]] for pod in cluster.selected(service)} == {port["port"]}, service
            self.forward(port["port"], lambda: cluster.selected(service), address)
        return address

    def command(self, arguments):
        script = f'mount --bind {self.hosts} /etc/hosts && exec paxbank "$@"'
        return ["nsenter", "--net=/run/netns/outside", "unshare", "--mount", "sh", "-c", script, "sh", *arguments.split()]

    def paxbank(self, nodes, arguments):
        variables = {"PAXBANK_NODES": nodes, "PAXBANK_IDENTITY": "keys/admin.pem"}
        ended = subprocess.run(self.command(f"{arguments} --output json"), env=os.environ | variables, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, f"{arguments}: {ended}"
        return json.loads(ended.stdout)

    def start(self, name, arguments):
        with open(f"{name}.log", "a") as log:
            return subprocess.Popen(self.command(arguments), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
