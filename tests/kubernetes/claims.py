"""Follows the commands in kustomization.yaml, starts the pods, and uses the bank. See `run`."""

import json
import os
import shutil
import subprocess
import time
import urllib.request
from pathlib import Path

import yaml
from cluster import Cluster, run, selects

MANIFESTS = Path("docs/deploy/kubernetes")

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
        f'[client.admin]\nread = ["*@*"]\nopen = ["*@*"]\ndebit = ["*@*"]\n\n[client.monitor]\ntokens = ["{token["fingerprint"]}"]\n')
    return [one for one in yaml.safe_load_all(run("bash", "-c", OFFLINE + "\n".join(others))) if one], token["token"]


def check_objects(cluster):
    spec = cluster.set["spec"]
    assert (spec["replicas"], spec["podManagementPolicy"]) == (3, "Parallel")
    (budget,) = cluster.all("PodDisruptionBudget")
    (spread,) = spec["template"]["spec"]["topologySpreadConstraints"]
    assert (budget["spec"]["maxUnavailable"], spread["topologyKey"]) == (1, "topology.kubernetes.io/zone")
    for selector in [spec["selector"], budget["spec"]["selector"], spread["labelSelector"]]:
        assert selects(selector["matchLabels"], cluster.labels), selector
    ports = {port["name"] for port in spec["template"]["spec"]["containers"][0]["ports"]}
    for service in cluster.all("Service"):
        assert selects(service["spec"]["selector"], cluster.labels), service
        assert {port["targetPort"] for port in service["spec"]["ports"]} <= ports, service
    assert "authority.pem" not in cluster.named("Secret", "paxbank")["data"]


def paxbank(pod, command):
    """Runs a command that knows one address, as behind the service. It learns the others from that node."""
    variables = {"PAXBANK_NODES": f"{pod.ip}:{pod.ports['clients']}", "PAXBANK_IDENTITY": "keys/admin.pem"}
    return json.loads(run("paxbank", *command.split(), "--deadline", "60s", "--output", "json", env=os.environ | variables))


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
    Path("prometheus.yml").write_text(yaml.safe_dump(settings))
    Path("token").write_text(token)
    shutil.copy("keys/bank.pem", ".")

    def instances(query):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://127.0.0.1:9090/api/v1/query?query={query}") as response:
                return sorted(one["metric"]["instance"] for one in json.load(response)["data"]["result"])
        except OSError:
            return []

    with open("prometheus.log", "w") as log:
        words = ["--config.file=prometheus.yml", "--storage.tsdb.path=series", "--web.listen-address=127.0.0.1:9090"]
        prometheus = subprocess.Popen(["prometheus", *words], stderr=log)
    until("Prometheus has the metrics of each pod", lambda: instances("paxbank_height") == instances("up") == sorted(cluster.pods))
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

    check_monitoring(cluster, token)
    print("kubernetes: all passed")


try:
    main()
except BaseException:
    for file in sorted(Path().glob("*.log")):
        print(f"kubernetes: {file}:\n{file.read_text()}")
    raise
