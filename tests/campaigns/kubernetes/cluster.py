"""The part of Kubernetes that the manifests rely on: names, variables, volumes, users and probes of pods."""

import base64
import http.client
import os
import re
import shutil
import ssl
import subprocess
from pathlib import Path


def run(*words, **options):
    return subprocess.run([str(word) for word in words], check=True, text=True, stdout=subprocess.PIPE, **options).stdout


def selects(selector, labels):
    return bool(selector) and selector.items() <= labels.items()


class Cluster:
    """Rendered objects, and a network for the pods of their StatefulSets."""

    def __init__(self, objects):
        self.objects = objects
        (namespace,) = self.all("Namespace")
        self.namespace = namespace["metadata"]["name"]
        self.set = self.named("StatefulSet", "paxbank")
        self.labels = self.set["spec"]["template"]["metadata"]["labels"]
        self.pods = {}
        self.addresses_used = 1
        # These mounts are private to the test.
        self.hosts = Path("hosts").absolute()
        self.publish()
        run("mount", "--bind", self.hosts, "/etc/hosts")
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        for command in ["link set lo up", "link add name pods type bridge", "address add 10.7.0.1/24 dev pods", "link set pods up"]:
            run("ip", *command.split())

    def all(self, kind):
        return [one for one in self.objects if one["kind"] == kind]

    def named(self, kind, name):
        (found,) = [one for one in self.all(kind) if one["metadata"]["name"] == name]
        assert found["metadata"]["namespace"] == self.namespace, found["metadata"]
        return found

    def start(self, number, owner="paxbank"):
        """Starts a pod of a StatefulSet at an address that no pod had before. Its claimed volumes outlive it."""
        self.addresses_used += 1
        pod = Pod(self, self.named("StatefulSet", owner), f"{owner}-{number}", self.addresses_used)
        self.pods[pod.name] = pod
        self.publish()
        return pod

    def selected(self, service):
        return [pod for pod in self.pods.values() if selects(service["spec"]["selector"], pod.labels)]

    def publish(self):
        """Writes the names that the cluster's DNS gives to pods before they are ready."""
        lines = ["127.0.0.1 localhost"]
        name = self.set["spec"]["serviceName"]
        service = self.named("Service", name)
        if service["spec"]["clusterIP"] == "None" and service["spec"].get("publishNotReadyAddresses"):
            lines += [f"{pod.ip} {pod.name}.{name} {pod.name}.{name}.{self.namespace}.svc" for pod in self.selected(service)]
        lines += [f"{pod.ip} paxbank.{self.namespace}.svc" for pod in self.selected(self.named("Service", "paxbank"))]
        self.hosts.write_text("\n".join(lines) + "\n")


class Pod:
    """The only container of a pod, in an image that has nothing but the program and the system's libraries."""

    def __init__(self, cluster, owner, name, number):
        self.cluster, self.owner, self.name, self.ip = cluster, owner, name, f"10.7.0.{number}"
        self.spec = owner["spec"]["template"]["spec"]
        self.labels = owner["spec"]["template"]["metadata"]["labels"] | {"statefulset.kubernetes.io/pod-name": name}
        (self.container,) = self.spec["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container.get("ports", [])}
        network = self.connect(number)
        fields = {"metadata.name": name, "metadata.namespace": cluster.namespace}
        variables = {one["name"]: one.get("value") or fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in self.container["env"]}
        self.variables = variables
        self.root = root = self.mount(Path(f"root-{number}").absolute())
        arguments = [self.expand(word) for word in self.container["args"]]
        user = self.spec["securityContext"]
        enter = [shutil.which("nsenter"), f"--net=/run/netns/{network}", shutil.which("chroot"),
                 f"--userspec={user['runAsUser']}:{user['runAsGroup']}", f"--groups={user['fsGroup']}", root]
        with open(f"{name}.log", "a") as log:
            self.process = subprocess.Popen([*enter, "/paxbank", *arguments], env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def expand(self, text):
        return re.sub(r"\$\((\w+)\)", lambda found: self.variables[found[1]], text)

    def connect(self, number):
        network = f"pod{number}"
        for command in [f"netns add {network}", f"link add name {network} type veth peer name eth0 netns {network}",
                        f"link set {network} master pods up", f"-n {network} address add {self.ip}/24 dev eth0",
                        f"-n {network} link set eth0 up", f"-n {network} link set lo up"]:
            run("ip", *command.split())
        return network

    def mount(self, root):
        sources = {"/paxbank": Path(shutil.which("paxbank")), "/etc/hosts": self.cluster.hosts, "/proc": Path("/proc")}
        sources |= {path: Path(path) for path in ["/lib", "/lib64", "/usr", "/dev/null", "/dev/urandom"] if Path(path).exists()}
        for one in self.container["volumeMounts"]:
            sources[one["mountPath"]] = self.volume(one["name"]) / self.expand(one.get("subPathExpr", ""))
        root.mkdir()
        # The root belongs to root, so the pod's user can write only to its volumes.
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", root)
        for path, source in sources.items():
            target = root / path[1:]
            target.parent.mkdir(parents=True, exist_ok=True)
            target.mkdir() if source.is_dir() else target.touch()
            run("mount", "--bind", source, target)
        return root

    def volume(self, name):
        directory = Path(f"{name}-{self.name}")
        directory.mkdir(exist_ok=True)
        group = self.spec["securityContext"]["fsGroup"]
        if name in [claim["metadata"]["name"] for claim in self.owner["spec"]["volumeClaimTemplates"]]:
            os.chown(directory, 0, group)
            directory.chmod(0o2775)
            return directory
        (volume,) = [one for one in self.spec["volumes"] if one["name"] == name]
        if source := volume.get("secret"):
            files = {key: base64.b64decode(text) for key, text in self.cluster.named("Secret", source["secretName"])["data"].items()}
            if "items" in source:
                files = {item["path"]: files[item["key"]] for item in source["items"]}
        else:
            source = volume["configMap"]
            files = {key: text.encode() for key, text in self.cluster.named("ConfigMap", source["name"])["data"].items()}
        # As in Kubernetes, each file is a link into the directory `..data`.
        (directory / "..data").mkdir(exist_ok=True)
        for key, content in files.items():
            file = directory / "..data" / key
            file.write_bytes(content)
            os.chown(file, 0, group)
            file.chmod(source.get("defaultMode", 0o644) | 0o440)
            if not (directory / key).is_symlink():
                (directory / key).symlink_to(f"..data/{key}")
        return directory

    def get(self, path, headers=None, port="https"):
        """Asks by the pod's address and trusts any certificate, as a kubelet does. Returns status and body."""
        assert self.process.poll() is None, f"{self.name} has ended"
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(self.ip, self.ports[port], timeout=30, context=context)
        try:
            connection.request("GET", path, headers=headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode().strip()
        except OSError as error:
            return None, str(error)
        finally:
            connection.close()

    def probe(self, kind):
        asked = self.container[f"{kind}Probe"]["httpGet"]
        assert asked["scheme"] == "HTTPS"
        return self.get(asked["path"], port=asked["port"])

    def stop(self):
        self.process.terminate()
        return self.process.wait(self.spec.get("terminationGracePeriodSeconds", 30))
