"""A bank with one voter and one running shop, as processes on loopback. Ends only what it has started."""
import hashlib
import http.client
import json
import os
import resource
import shlex
import shutil
import socket
import ssl
import subprocess
import time
import uuid
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from .meter import MB, Job, Meter, Process, usage_of

SHOP = "shop000"
OPENING = 10**15
# The file of id ranges has a record of so many bytes for so many blocks.
SPAN_BYTES, SPAN_BLOCKS = 80, 256
NODE_IDS = {"hq": "hq", "shop": SHOP}
ACCESS = """[client.admin]
read = ["*@*"]
debit = ["*@*"]
open = ["*@*"]
may = ["settle", "members", "supply", "freeze", "schedule"]
"""


def free_ports(count: int) -> list[int]:
    """Returns ports below those that the kernel gives to outgoing connections."""
    ports: list[int] = []
    while len(ports) < count:
        port = 10000 + int.from_bytes(os.urandom(2), "big") % 22000
        with socket.socket() as probe:
            if port not in ports and probe.connect_ex(("127.0.0.1", port)) != 0:
                ports.append(port)
    return ports


def new_uuid() -> str:
    return str(uuid.uuid4())


class Bank:
    def __init__(self, program: Path, directory: Path, cpu_max: int) -> None:
        self.program = program
        self.directory = directory
        self.cpu_max = cpu_max
        self.meter = Meter()
        self.started: list[Process] = []
        self.redis: dict[str, Process] = {}
        self.facts: dict[str, Any] = {}
        self.measured: set[str] = set()
        self.routes: list[str] = []
        names = ["peer", "hq", "shop", "hq http", "shop http", "hq redis", "shop redis"]
        self.addresses = {name: f"127.0.0.1:{port}" for name, port in zip(names, free_ports(len(names)))}

    def found(self, generator: Path, shops: int, days: int, has_redis: bool) -> None:
        """Creates the bank as the manual does, and lets the generator append its history."""
        self.directory.mkdir(parents=True)
        self.facts = {"shops": shops, "days": days, "redis": has_redis}
        self.must("certs new keys hq=127.0.0.1 --client admin")
        token = json.loads(self.must("certs token --output json"))["token"]
        (self.directory / "hq.token").write_text(token)
        (self.directory / "keys/access.toml").write_text(f'{ACCESS}tokens = ["sha256:{hashlib.sha256(token.encode()).hexdigest()}"]\n')
        self.start("hq")
        self.wait_for_voter()
        self.must("members voters hq --deadline 60s")
        self.wait_for_voter()
        for number in range(shops):
            # The limits are out of the way, because a voter may count the whole history as today's.
            self.must(f"invite keys shop{number:03} --peer hq={self.addresses['peer']} --advance 2000 "
                      f"--http-listen 127.0.0.1:8080 --daily {10**13} --entries {10**9}")
        self.stop("hq")
        archive = ["hq-archive"] if has_redis else []
        with self.meter.job(f"write {days} days of {shops} shops") as job:
            self.facts |= json.loads(self.execute(job, [str(generator), self.store("hq"), "hq", str(shops), str(days), *archive]))
        self.save_facts()

    def open(self) -> None:
        """Starts the voter, and the shop if it has a store."""
        is_first = bool(self.facts)
        self.facts = json.loads((self.directory / "facts.json").read_text())
        with self.meter.job(f"hq: {'first start, from the genesis' if is_first else 'start'}, until it is ready"):
            self.start("hq")
            self.wait_for_voter()
        with self.meter.job("hq: until its index has the last block"):
            self.wait_for_index("hq")
        if "card" in self.facts:
            with self.meter.job("shop: start, until a sale"):
                self.start("shop")
                self.wait_until(self.sells)

    def save_facts(self) -> None:
        (self.directory / "facts.json").write_text(json.dumps(self.facts))

    def close(self) -> None:
        for process in reversed(self.started):
            process.kill()
            process.wait()

    # Nodes

    def spawn(self, command: list[str], log: str) -> Process:
        with open(self.directory / log, "ab") as file:
            process = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        self.started.append(process)
        return process

    def store(self, node: str) -> str:
        """Returns the address of a node's store. Starts its Redis if necessary."""
        if not self.facts["redis"]:
            return f"redb:{node}"
        address = self.addresses[f"{node} redis"]
        if node not in self.redis:
            (self.directory / node).mkdir(exist_ok=True)
            settings = Path(__file__).resolve().parents[2] / "redis.conf"
            command = ["redis-server", str(settings), "--port", address.split(":")[1], "--dir", node]
            self.redis[node] = self.spawn(command, f"{node}-redis.log")
        return f"redis://{address}/0"

    def archive_flag(self, node: str) -> str:
        return f"--archive {node}-archive" if self.facts["redis"] else ""

    def start(self, node: str, origin: str = f"--opening {OPENING}") -> None:
        at = self.addresses
        own = {
            "hq": f"--id hq {origin} --peer-listen {at['peer']} --identity keys/hq.pem --access keys/access.toml",
            "shop": f"--config {SHOP}.toml --peer hq={at['peer']}",
        }
        line = (f"node {own[node]} --client-listen {at[node]} --http-listen {at[f'{node} http']} "
                f"--store {self.store(node)} {self.archive_flag(node)}")
        self.meter.nodes[node] = self.spawn([str(self.program), *line.split()], f"{node}.log")

    def stop(self, node: str, kills: bool = False) -> None:
        if process := self.meter.nodes.pop(node, None):
            (process.kill if kills else process.terminate)()
            process.wait()

    def lose_store(self, node: str) -> None:
        self.stop(node, kills=True)
        if redis := self.redis.pop(node, None):
            redis.kill()
            redis.wait()
        for name in (node, f"{node}-archive"):
            shutil.rmtree(self.directory / name, ignore_errors=True)

    def wait_until(self, is_done: Callable[[], object]) -> None:
        began = time.monotonic()
        while not is_done():
            for node, process in self.meter.nodes.items():
                if process.poll() is not None:
                    raise SystemExit(f"{node} has ended; see {self.directory}/{node}.log")
            waited = time.monotonic() - began
            if waited > 4 * self.cpu_max:
                raise SystemExit(f"nothing happens; see the logs in {self.directory}")
            time.sleep(min(0.02 + waited / 50, 2))

    def wait_for_index(self, node: str) -> None:
        self.wait_until(lambda: self.send(node, "GET", "/v1/payments?count=1")[0] == 200)

    def wait_for_id_ranges(self) -> None:
        """Waits until the running nodes have saved the ranges of all ids."""
        size = self.facts["blocks"] // SPAN_BLOCKS * SPAN_BYTES
        for node in self.meter.nodes:
            self.wait_until(partial(self.has_id_ranges, node, size))

    def has_id_ranges(self, node: str, size: int) -> bool:
        return any(file.stat().st_size >= size for file in self.directory.glob(f"{node}*/**/*.ids"))

    def forget_cached_files(self, node: str) -> None:
        """Drops a stopped node's files from the cache of the system, as a power cut does."""
        for path in filter(Path.is_file, self.directory.glob(f"{node}*/**/*")):
            with open(path, "rb") as file:
                os.fsync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def wait_for_voter(self) -> None:
        self.wait_until(lambda: self.send("hq", "GET", "/readyz")[0] == 200)

    def sale(self) -> dict[str, object]:
        return {"from": self.facts["card"], "to": "sales", "amount": 1, "reference": new_uuid()}

    def sells(self) -> bool:
        code, answer = self.send("shop", "POST", "/v1/transfers?within_ms=2000", self.sale())
        return code == 200 and answer["outcome"] == "approved"

    # Commands

    def execute(self, job: Job, command: list[str]) -> str:
        """Runs a program as the administrator, and returns the beginning of its output."""
        environment = {**os.environ, "PAXBANK_NODES": self.addresses["hq"], "PAXBANK_IDENTITY": "keys/admin.pem"}
        with open(self.directory / "stdout", "w+") as out, open(self.directory / "stderr", "w+") as errors:
            process = subprocess.Popen(command, cwd=self.directory, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=errors)
            self.started.append(process)
            resource.prlimit(process.pid, resource.RLIMIT_CPU, (self.cpu_max, self.cpu_max))
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
            job.own = usage_of(process.pid)
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
            job.own.peak = used.ru_maxrss * 1024
            out.seek(0)
            errors.seek(0)
            text = out.read(1 << 20)
            if process.returncode:
                job.failure = f"status {process.returncode}: {errors.read()[-250:]} {text[-250:]}"
            return text

    def must(self, line: str) -> str:
        job = Job()
        text = self.execute(job, [str(self.program), *shlex.split(line)])
        if job.failure:
            raise SystemExit(f"paxbank {line}: {job.failure}")
        return text

    def command(self, line: str, expected: int = 0) -> str:
        """Measures a command, which must end with the `expected` status."""
        self.measured.add(line.split()[0])
        with self.meter.job(self.shortened(line)) as job:
            text = self.execute(job, [str(self.program), *shlex.split(line)])
            if job.failure.startswith(f"status {expected}:"):
                job.failure = ""
        return text

    # HTTP

    def send(self, node: str, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Asks the voter as the administrator, or the shop as its till. Returns the status 0 if there is no answer.

        Only a short answer in JSON is kept, and of a stream only the first bytes are read."""
        tls = ssl.create_default_context(cafile=self.directory / "keys/bank.pem")
        token = (self.directory / f"{NODE_IDS[node]}.token").read_text().strip()
        headers = {"Content-Type": "application/json", "Authorization": f"Bearer {token}"}
        connection = http.client.HTTPSConnection(self.addresses[f"{node} http"], context=tls, timeout=600)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            kind = answer.headers.get_content_type()
            if kind == "text/event-stream":
                return answer.status, answer.readline()
            text = answer.read(1 << 20)
            is_short = not answer.read(1)
            while answer.read(1 << 20):
                pass
            return answer.status, json.loads(text) if is_short and kind == "application/json" else {}
        except (OSError, http.client.HTTPException) as error:
            return 0, {"error": str(error)}
        finally:
            connection.close()

    def ask(self, job: Job, node: str, request: str, body: object = None, expected: int = 200) -> Any:
        self.measured.add(request.split("?")[0])
        method, path = request.split()
        code, answer = self.send(node, method, path, body)
        if code != expected:
            job.failure = f"{request}: {code} {answer}"
        return answer

    def request(self, request: str, body: object = None, expected: int = 200, node: str = "hq") -> Any:
        """Measures a request such as `GET /v1/status`."""
        with self.meter.job(f"{node}: {self.shortened(request)}") as job:
            return self.ask(job, node, request, body, expected)

    # Output

    def shortened(self, line: str) -> str:
        return " ".join(word if len(word) < 100 else word[:97] + "..." for word in line.split())

    def print_sizes(self) -> None:
        print(", ".join(f"{self.facts[name]:,} {name}" for name in ("shops", "days", "sales", "cards", "accounts", "blocks")))
        for node in NODE_IDS:
            files = [file for file in self.directory.glob(f"{node}*/**/*") if file.is_file()]
            index = sum(file.stat().st_size for file in files if ".index" in str(file.relative_to(self.directory)))
            total = sum(file.stat().st_size for file in files)
            print(f"{node}: {total / MB:,.0f} MB on disk, of which {index / MB:,.0f} MB are its index")
        for node, redis in self.redis.items():
            used = usage_of(redis.pid)
            print(f"the Redis of {node}: {used.cpu_s:.0f} s of processor time, and a peak of {used.peak / MB:,.0f} MB")
