"""The fixture that pytest loads from this package."""

from collections.abc import Iterator

import pytest

from .testing import Demo


@pytest.fixture
def paxbank_demo() -> Iterator[Demo]:
    """A new ledger with the sites A, B and C, which is deleted after the test."""
    with Demo() as demo:
        yield demo
