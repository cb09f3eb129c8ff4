"""Writes the questions of a Grafana dashboard as rules, for promtool to read, and fails where one asks for what no node tells."""

import json
import re
import sys
from pathlib import Path
from urllib.request import urlopen

dashboard, metrics = json.load(open(sys.argv[1])), urlopen(sys.argv[2]).read().decode()
known = set(re.findall(r"^(paxbank_\w+)", metrics, re.MULTILINE))
# The bank of this test has no shops.
for source in ("src/http/operating/metrics.rs", "src/http/operating/metrics/shops.rs"):
    text = (Path(__file__).parents[3] / source).read_text()
    known |= {"paxbank_" + name for name in re.findall(r'"(site_\w+)"', text)}
questions = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
for name in {name for question in questions for name in re.findall(r"paxbank_\w+", question)}:
    assert name in known, f"{name} is in the dashboard, and no node tells it"
rules = [{"record": f"question:{number}", "expr": question} for number, question in enumerate(questions)]
print(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
