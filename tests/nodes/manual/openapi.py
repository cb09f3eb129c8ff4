"""Checks that the OpenAPI document on stdin allows each request in these pages. Prints the number of their bodies."""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

API = json.load(sys.stdin)
TYPES: dict[str, type] = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool, "null": type(None)}

# A path that is followed by a body, in a table, a command or a program; or a body that the text sends to a path.
PATH_FIRST = re.compile(r"""(?:/v1/|send\("|post )([\w@/{}.-]+)[^{\n|]{0,24}(?=\{")""")
BODY_FIRST = re.compile(r"`(\{[^`]*)` to `POST /v1/([\w/]+)")

# The short forms that the manual describes in words.
IN_WORDS = [
    ("holds/ID/release", {"reference": "N-6"}),
    ("holds/ID/replace", {"amount": 900}),
    ("batches", {"transfers": [{"of": "N-2", "reference": "N-7"}, {"from_hold": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "amount": 1}]}),
    ("transfers", {"from": "cash", "to": "card-919108f7-52d1-4320-9bac-f847db4148a8", "amount": "5000", "open": True}),
]


def allows(schema: Any, value: Any) -> bool:
    if "$ref" in schema:
        return allows(API["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]], value)
    if "allOf" in schema:
        return all(allows(one, value) for one in schema["allOf"])
    if "anyOf" in schema:
        return any(allows(one, value) for one in schema["anyOf"])
    if "oneOf" in schema:
        return sum(allows(one, value) for one in schema["oneOf"]) == 1
    kinds = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
    if type(value) not in [TYPES[kind] for kind in kinds] or value not in schema.get("enum", [value]):
        return False
    if isinstance(value, dict) and "properties" not in schema:
        return all(allows(schema["additionalProperties"], item) for item in value.values())
    if isinstance(value, dict):
        fields = schema["properties"]
        return set(schema.get("required", [])) <= set(value) <= set(fields) and all(allows(fields[k], value[k]) for k in value)
    if isinstance(value, list):
        return all(allows(schema["items"], item) for item in value)
    return not isinstance(value, str) or re.search(schema.get("pattern", ""), value) is not None


def operations(path: str) -> list[Any]:
    items = [item for known, item in API["paths"].items() if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", known), f"/v1/{path}")]
    return [operation for item in items for operation in item.values()]


def bodies(text: str) -> Iterator[tuple[str, Any]]:
    for found in PATH_FIRST.finditer(text):
        line = text[found.end() :].split("\n")[0].replace("True", "true")
        # A row of a table may have a second body for the same path.
        for body in line.split("`, or `"):
            yield found[1], json.JSONDecoder().raw_decode(body)[0]
    yield from ((path, json.loads(body)) for body, path in BODY_FIRST.findall(text))


manual = "\n".join(Path(page).read_text() for page in sys.argv[1:])
# Only the demo has its routes, so the document of a node omits them.
requests = [(path, body) for path, body in [*bodies(manual), *IN_WORDS] if not path.startswith("demo/")]
for path, body in requests:
    schemas = [one["requestBody"]["content"]["application/json"]["schema"] for one in operations(path) if "requestBody" in one]
    assert any(allows(schema, body) for schema in schemas), f"the document forbids {path} {body}"
for path, query in re.findall(r"/v1/([\w@/{}.-]+)\?([\w=&.@-]+)", manual):
    known = [{parameter["name"] for parameter in one.get("parameters", [])} for one in operations(path)]
    assert any(set(parse_qs(query, keep_blank_values=True)) <= names for names in known), f"the document forbids {path}?{query}"
for path, item in API["paths"].items():
    for parameter in item.get("post", {}).get("parameters", []):
        assert parameter["name"] != "wait" or allows(parameter["schema"], "local"), f"the document forbids {path}?wait=local"
print(len(requests))
