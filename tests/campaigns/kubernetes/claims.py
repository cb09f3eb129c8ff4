"""Follows the commands in kustomization.yaml, starts the pods, and uses the bank. See `run`."""

import json
import os
import shutil
import subprocess
import time
import urllib.parse
import urllib.request
from pathlib import Path

import yaml
from cluster import Cluster, run, selects
from outside import Outside

MANIFESTS = Path("deploy/kubernetes")

# Prints the objects that the commands would send to a cluster.
OFFLINE = """
set -e
paxbank() { command paxbank "$@" > /dev/null; }
kubectl() {
    echo ---
    case "$1 $2" in
        'apply --kustomize') command kubectl kustomize "$3" ;;
        *) command kubectl "$@" --dry-run=client --output yaml ;;
    esac
}
"""


def until(what, holds):
    end = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < end, f"never: {what}"
        time.sleep(0.2)
    print(f"kubernetes: {what}", flush=True)


def render():
    """Returns the objects, and a token that the access file names."""
    lines = (MANIFESTS / "kustomization.yaml").read_text().splitlines()
    certificates, *others = [line[4:] for line in lines if line.startswith("#   ")]
    run("bash", "-c", OFFLINE + certificates)
    token = json.loads(run("paxbank", "certs", "token", "--output", "json"))
    Path("keys/access.toml").write_text(
        '[client.admin]\nread = ["*@*"]\nopen = ["*@*"]\ndebit = ["*@*"]\nmay = ["settle", "members"]\n'
        f'[client.backup]\nread = ["*@*"]\n[client.monitor]\ntokens = ["{token["fingerprint"]}"]\n')
    return [one for one in yaml.safe_load_all(run("bash", "-c", OFFLINE + "\n".join(others))) if one], token["token"]


def check_objects(cluster):
    spec = cluster.set["spec"]
    assert (spec["replicas"], spec["podManagementPolicy"]) == (3, "Parallel")
    (budget,) = cluster.all("PodDisruptionBudget")
    (spread,) = spec["template"]["spec"]["topologySpreadConstraints"]
    assert (budget["spec"]["maxUnavailable"], spread["topologyKey"]) == (1, "topology.kubernetes.io/zone")
    (apart,) = spec["template"]["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert apart["topologyKey"] == "kubernetes.io/hostname"
    for one in cluster.all("StatefulSet"):
        (container,) = one["spec"]["template"]["spec"]["containers"]
        assert container["image"].endswith(":" + run("paxbank", "--version").split()[1]), container["image"]
        assert container["resources"]["limits"]["memory"]
    for selector in [spec["selector"], budget["spec"]["selector"], spread["labelSelector"], apart["labelSelector"]]:
        assert selects(selector["matchLabels"], cluster.labels), selector
    ports = {port["name"] for port in spec["template"]["spec"]["containers"][0]["ports"]}
    for service in cluster.all("Service"):
        assert selects(service["spec"]["selector"], cluster.labels), service
        assert {port["targetPort"] for port in service["spec"]["ports"]} <= ports, service
    assert "authority.pem" not in cluster.named("Secret", "paxbank")["data"]


def paxbank(pod, command):
    """Runs a command that knows one address, as behind the service. It learns the others from that node."""
    variables = {"PAXBANK_NODES": f"{pod.ip}:{pod.ports['clients']}", "PAXBANK_IDENTITY": "keys/admin.pem"}
    deadline = [] if command == "status" else ["--deadline", "60s"]
    return json.loads(run("paxbank", *command.split(), *deadline, "--output", "json", env=os.environ | variables))


def check_keys(pod, own):
    keys = [file.read_bytes() for file in (pod.root / "etc/paxbank").rglob("*.pem")]
    assert set(keys) == {Path(f"keys/{own}.pem").read_bytes()}, f"{pod.name} has other keys than its own"


def check_one_port(cluster, outside):
    """Runs commands on a machine that reaches one pod through a forwarded port, or any pod through a load balancer."""
    forwarded = outside.forward(8001, lambda: [cluster.pods["paxbank-0"]])
    balanced = outside.expose(cluster, "paxbank-outside") + ":8001"
    # With the cluster's names, the machine finds the addresses of the pods, and its packets to them are dropped.
    for nodes, hosts in [(forwarded, ""), (balanced, ""), (forwarded, cluster.hosts.read_text())]:
        outside.hosts.write_text(hosts)
        status = outside.paxbank(nodes, "status")
        assert [node["state"] for node in status["nodes"].values()] == ["ready"] * 3, status
        outside.paxbank(nodes, "transfer ann@paxbank-2 treasury@paxbank-0 1.00 --wait settled")
    outside.hosts.write_text("")
    for command in ["doctor", "verify", "members", "statement ann@paxbank-2", "log paxbank-1", "export outside.jsonl"]:
        outside.paxbank(forwarded, command)
    assert outside.paxbank(forwarded, "balance ann@paxbank-2")["total"] == 2700
    print("kubernetes: commands work through one port", flush=True)
    return forwarded


def check_lost_volume(cluster, outside, nodes):
    assert cluster.pods["paxbank-2"].stop() == 0
    shutil.rmtree("store-paxbank-2")
    pod = cluster.start(2)
    until("a pod with an empty volume waits", lambda: pod.probe("readiness") == (503, "stopped"))
    outside.paxbank(nodes, "members replace paxbank-2 --yes --deadline 60s")
    until("it is ready when its store is replaced", lambda: pod.probe("readiness")[0] == 200)


def check_shop(cluster, outside, nodes):
    """Adds a node outside the cluster, to which the pods have no route."""
    outside.paxbank(nodes, "members voters paxbank-0 paxbank-1 paxbank-2 --deadline 60s")
    names = {pod: f"{pod}.paxbank-nodes.paxbank.svc" for pod in ["paxbank-0", "paxbank-1", "paxbank-2"]}
    outside.hosts.write_text("".join(f"{outside.expose(cluster, pod)} {name}\n" for pod, name in names.items()))
    run("paxbank", "certs", "new", "keys", "shop1=127.0.0.1")
    peers = " ".join(f"--peer {pod}={name}:7001" for pod, name in names.items())
    shop = outside.start("shop1", f"node --id shop1 --founders {','.join(names)} {peers} --genesis {MANIFESTS}/genesis.toml "
                         "--peer-listen 127.0.0.1:7001 --client-listen 127.0.0.1:8001 --identity keys/shop1.pem --access keys/access.toml")
    outside.paxbank(nodes, "members add shop1 --deadline 60s")
    outside.paxbank("127.0.0.1:8001", "transfer ann@paxbank-2 treasury@paxbank-0 1.00 --at shop1 --wait settled --deadline 60s")
    shop.terminate()
    assert shop.wait(30) == 0
    print("kubernetes: a shop has joined from outside", flush=True)


def check_monitoring(cluster, token):
    """Runs Prometheus with the job of prometheus.yml. A list of all ports of all pods replaces its discovery."""
    settings = yaml.safe_load((MANIFESTS / "prometheus.yml").read_text())
    (job,) = settings["scrape_configs"]
    assert job.pop("kubernetes_sd_configs") == [{"role": "pod", "namespaces": {"names": [cluster.namespace]}}]
    meta = "__meta_kubernetes_pod_"
    labels = {f"{meta}label_{name.replace('.', '_').replace('/', '_')}": value for name, value in cluster.labels.items()}
    job["scrape_interval"] = "2s"
    job["static_configs"] = [
        {"targets": [f"{pod.ip}:{port}"], "labels": labels | {f"{meta}name": pod.name, f"{meta}container_port_name": name}}
        for pod in cluster.pods.values() for name, port in pod.ports.items()]
    settings["rule_files"] = [str(MANIFESTS / file) for file in settings["rule_files"]]
    Path("prometheus.yml").write_text(yaml.safe_dump(settings))
    Path("token").write_text(token)
    shutil.copy("keys/bank.pem", ".")

    def instances(query):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://127.0.0.1:9090/api/v1/query?query={urllib.parse.quote(query)}") as response:
                return sorted(one["metric"]["instance"] for one in json.load(response)["data"]["result"])
        except OSError:
            return []

    with open("prometheus.log", "w") as log:
        words = ["--config.file=prometheus.yml", "--storage.tsdb.path=series", "--web.listen-address=127.0.0.1:9090"]
        prometheus = subprocess.Popen(["prometheus", *words], stderr=log)
    nodes = ["paxbank-0", "paxbank-1", "paxbank-2"]
    until("Prometheus has the metrics of each pod", lambda: instances("paxbank_height") == instances("up") == nodes)
    backup = 'paxbank_follower_height{client="backup"}'
    assert instances(f"{backup} == 0") == nodes
    check_keys(cluster.start(0, "paxbank-backup"), "backup")
    until("it sees that the backup has all blocks", lambda: instances(f"{backup} == scalar(max(paxbank_height))"))
    assert json.loads(run("paxbank", "import", "history-paxbank-backup-0/bank.jsonl", "--output", "json"))["total"] == 100_000_000
    prometheus.kill()

    pod, bearer = cluster.pods["paxbank-0"], {"Authorization": f"Bearer {token}"}
    assert pod.get("/metrics")[0] == 401
    assert pod.get("/metrics", bearer | {"Host": "other.example"})[0] == 403
    assert pod.get("/metrics", bearer | {"Origin": "https://other.example"})[0] == 403
    assert pod.get("/v1/status", bearer)[0] == 403
    assert pod.get("/v1/status", bearer | {"Host": "paxbank.paxbank.svc:8080"})[0] == 200


def main():
    objects, token = render()
    cluster = Cluster(objects)
    check_objects(cluster)

    pods = [cluster.start(0), cluster.start(1)]
    until("two pods have started", lambda: all(pod.probe("startup")[0] == 200 for pod in pods))
    for pod in pods:
        assert (pod.probe("liveness"), pod.probe("readiness")) == ((200, "alive"), (503, "baby"))
    pods.append(cluster.start(2))
    until("all are ready when the third has come", lambda: all(pod.probe("readiness")[0] == 200 for pod in pods))

    paxbank(pods[1], "open ann@paxbank-2 --wait settled")
    paxbank(pods[1], "transfer treasury@paxbank-0 ann@paxbank-2 50.00 --wait settled")
    assert pods[2].stop() == 0
    assert [pod.probe("readiness")[0] for pod in pods[:2]] == [200, 200]
    pods[2] = cluster.start(2)
    until("a pod is ready again at another address", lambda: pods[2].probe("readiness")[0] == 200)
    paxbank(pods[0], "transfer ann@paxbank-2 treasury@paxbank-0 20.00 --wait settled")
    assert paxbank(pods[2], "balance ann@paxbank-2")["total"] == 3000

    assert [pod.stop() for pod in pods] == [0, 0, 0]
    pods[0] = cluster.start(0)
    until("a pod that restarts alone is ready", lambda: pods[0].probe("readiness")[0] == 200)
    pods[1:] = [cluster.start(1), cluster.start(2)]
    until("all are ready again", lambda: all(pod.probe("readiness")[0] == 200 for pod in pods))
    until("the first has found the new addresses of both others",
          lambda: len(paxbank(pods[0], "status")["nodes"]["paxbank-0"]["peers_up"]) == 2)

    for pod in pods:
        check_keys(pod, pod.name)
    outside = Outside(MANIFESTS / "outside.yaml")
    forwarded = check_one_port(cluster, outside)
    check_lost_volume(cluster, outside, forwarded)
    check_shop(cluster, outside, forwarded)
    check_monitoring(cluster, token)
    print("kubernetes: all passed")


try:
    main()
except BaseException:
    for file in sorted(Path().glob("*.log")):
        print(f"kubernetes: {file}:\n{file.read_text()}")
    raise
