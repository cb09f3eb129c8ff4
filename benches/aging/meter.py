"""Reads what processes have used from /proc, and prints a row for each job."""
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from os import sysconf
from pathlib import Path

Process = subprocess.Popen[bytes]

MB = 1e6
COLUMNS = ("own", "hq", "shop")
HEADING = (" " * 7 + "".join(f" | {name:^21}" for name in COLUMNS) + " |\n"
           + "      s" + " |  cpu s  read MB    MB" * len(COLUMNS) + " | job")


@dataclass
class Usage:
    cpu_s: float = 0
    read: int = 0
    peak: int = 0

    def __str__(self) -> str:
        return f"{self.cpu_s:6.2f} {self.read / MB:8.1f} {self.peak / MB:5.0f}"


def usage_of(pid: int) -> Usage:
    """Returns what a process has used. One that has ended, and was not waited for yet, has no memory."""
    proc = Path(f"/proc/{pid}")
    lines = ((proc / "io").read_text() + (proc / "status").read_text()).splitlines()
    fields = {words[0]: words[1] for words in map(str.split, lines) if len(words) > 1}
    ticks = (proc / "stat").read_text().rsplit(")", 1)[1].split()[11:13]
    return Usage(sum(map(int, ticks)) / sysconf("SC_CLK_TCK"), int(fields["rchar:"]), int(fields.get("VmHWM:", 0)) * 1024)


def figure_of(pid: int, file: str, name: str) -> int:
    """Returns a number of a file in /proc, such as `VmRSS` of `status`."""
    return next(int(line.split()[1]) for line in Path(f"/proc/{pid}/{file}").read_text().splitlines() if line.startswith(f"{name}:"))


@dataclass
class Job:
    """What the code of a job reports."""
    own: Usage | None = None
    note: str = ""
    failure: str = ""


@dataclass
class Meter:
    nodes: dict[str, Process] = field(default_factory=dict)
    failures: int = 0

    @contextmanager
    def job(self, name: str) -> Iterator[Job]:
        before = {}
        for process in self.nodes.values():
            # Resets the peak of the memory.
            Path(f"/proc/{process.pid}/clear_refs").write_text("5")
            before[process.pid] = usage_of(process.pid)
        job = Job()
        began = time.monotonic()
        yield job
        seconds = time.monotonic() - began
        used = {"own": job.own}
        for column, process in self.nodes.items():
            start = before.get(process.pid, Usage())
            end = usage_of(process.pid)
            used[column] = Usage(end.cpu_s - start.cpu_s, end.read - start.read, end.peak)
        self.failures += bool(job.failure)
        remark = f"FAILED: {' '.join(job.failure.split())[:300]}" if job.failure else job.note
        cells = "".join(f" | {used.get(column) or ''!s:21}" for column in COLUMNS)
        print(f"{seconds:7.2f}{cells} | {name}{f'  ({remark})' if remark else ''}", flush=True)
