"""Helpers for the tests of examples/gift_cards.py."""

from datetime import date


def years_after(day, years):
    return day.replace(year=day.year + years) if (day.month, day.day) != (2, 29) else date(day.year + years, 3, 1)


def valid_through(ledger, card):
    return date.fromisoformat(ledger.office.balance(card).valid_through)
