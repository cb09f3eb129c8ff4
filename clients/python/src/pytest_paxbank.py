"""The fixture `paxbank_demo`.

pytest loads this module in every run. It is outside the package, so that only tests with the fixture import the client.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from paxbank.testing import Demo


@pytest.fixture
def paxbank_demo(request: pytest.FixtureRequest) -> Iterator["Demo"]:
    """A new ledger with the sites A, B and C, which is deleted after the test.

    To pass options to `Demo`, parametrize the fixture with a dict and `indirect=True`.
    """
    from paxbank.testing import Demo

    with Demo(**getattr(request, "param", {})) as demo:
        yield demo
