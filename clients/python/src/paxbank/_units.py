"""Converts between the amounts that people read and type, and the minor units of the API."""

import re
from dataclasses import dataclass

AMOUNT = re.compile(r"([0-9]{1,20})(?:([.,])([0-9]+))?\s*([A-Za-z]*)")


@dataclass(frozen=True)
class Unit:
    """A currency or another unit. A ledger without a unit has an empty name, and no decimals."""

    name: str
    decimals: int

    def format(self, amount: int) -> str:
        """Returns 1250 as "12.50 EUR"."""
        whole, fraction = divmod(abs(amount), 10**self.decimals)
        number = f"{whole:d}.{fraction:0{self.decimals}d}" if self.decimals else f"{whole:d}"
        return f"{'-' if amount < 0 else ''}{number} {self.name}".rstrip()

    def parse(self, text: str) -> int:
        """Returns "12.50", "12,5" or "12.50 EUR" as 1250. Raises `ValueError` instead of rounding or guessing."""
        match = AMOUNT.fullmatch(text.strip())
        whole, separator, fraction, name = match.groups("") if match else ("", "", "", "")
        if not match or len(fraction) > self.decimals or name.lower() not in ("", self.name.lower()):
            raise ValueError(f"{text!r} is not an amount such as {self.format(1250)}.")

        amount = int(whole + fraction.ljust(self.decimals, "0"))
        may_be_minor_units = self.decimals and amount and not (separator or name)
        may_be_thousands = len(fraction) == 3 and len(whole) <= 3 and int(whole) and text.strip() != self.format(amount)
        if may_be_minor_units or may_be_thousands:
            raise ValueError(f"{text!r} is ambiguous. Write {self.format(amount)} if you mean that.")
        return amount
