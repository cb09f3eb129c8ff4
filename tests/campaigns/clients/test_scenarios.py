"""Runs scenarios.yaml with each client."""

import json
import re
import subprocess
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from string import Template
from typing import Any

import pytest
import yaml
from cluster import PATIENCE, Cluster
from drivers import call, like
from proxy import Proxy

HERE = Path(__file__).parent
SCENARIOS = yaml.safe_load((HERE / "scenarios.yaml").read_text())
PROXY_OPTIONS = ("requests", "faults", "ids", "clock_lead", "site_time")
STEP_OPTIONS = ("expect", "at", "settings", "save", "save_rest", "urls", *PROXY_OPTIONS)
runs = count(100)


@pytest.fixture(scope="module")
def proxy(cluster: Cluster) -> Proxy:
    return Proxy(cluster)


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario(scenario: str, driver: subprocess.Popen[str], cluster: Cluster, proxy: Proxy) -> None:
    tomorrow = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    values = {
        "n": next(runs),
        "tomorrow": tomorrow.isoformat(),
        "folder": cluster.folder,
        "unused": cluster.unused_port,
    }
    urls = {
        "proxy": proxy.url,
        "down": f"http://127.0.0.1:{cluster.unused_port}",
        "hung": f"http://127.0.0.1:{cluster.hung_port}",
        "untrusted": f"https://127.0.0.1:{cluster.http_port['solo']}",
        **{name: f"https://127.0.0.1:{cluster.http_port[name]}" for name in ("north", "hq")},
    }
    for template in SCENARIOS[scenario]:
        step = json.loads(Template(json.dumps(template)).substitute(values))
        [(name, args)] = [(key, value) for key, value in step.items() if key not in STEP_OPTIONS]
        if name == "cluster":
            action, *words = args.split(maxsplit=1)
            getattr(cluster, action)(*words)
            continue
        if name == "deliver":
            answer = json.loads(proxy.delayed.pop()()[1])
            assert like(args, answer) == args
            continue

        settings: dict[str, Any] = {"timeout": PATIENCE, "deadline": PATIENCE}
        settings |= cluster.settings(step.get("at", "north")) | step.get("settings", {})
        if "faults" in step:
            settings["url"] = proxy.url
        if "urls" in step:
            settings["url"] = [urls[name] for name in step["urls"]]
        proxy.sends_site_time = step.get("site_time", False)
        proxy.faults, proxy.requests = step.get("faults", []), []
        proxy.clock_lead = step.get("clock_lead", 0)
        result = call(driver, settings, name, args)

        expected = step.get("expect", {"status": "paid"})
        assert like(expected, result) == expected, (step, result)
        assert not proxy.faults
        assert len(proxy.requests) == step.get("requests", len(proxy.requests))
        ids = {id for _, body in proxy.requests for id in re.findall(rb'"id": ?"(\w+)"', body)}
        assert len(ids) == step.get("ids", min(len(ids), len(args.get("rows", [args])))), step
        if "save" in step:
            values[step["save"]] = result.get("id") or result["next"]
        if "save_rest" in step:
            values[step["save_rest"]] = result["rest_hold"]
