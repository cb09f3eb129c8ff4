"""Adds `PAXBANK_WHEEL_BINARY` to a wheel for `PAXBANK_WHEEL_PLATFORM`. Without them, the wheel is pure Python."""

import os
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class AddBinary(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if binary := os.environ.get("PAXBANK_WHEEL_BINARY"):
            build_data["pure_python"] = False
            build_data["tag"] = f"py3-none-{os.environ['PAXBANK_WHEEL_PLATFORM']}"
            build_data["shared_scripts"][binary] = os.path.basename(binary)
