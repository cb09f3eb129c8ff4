"""Supplies the steps that nodes up to release 0.11.0 do not send. Their codes are fixed, so add none here."""

from ._errors import NextStep
from ._models import Json

STEPS_OF_UNSENT: dict[NextStep, str] = {
    "repeat": "no_node unreachable not_ready busy timed_out broken garbled stopped store not_all_heard",
    "final": "several hidden_payers usage at details key until same_account",
}


def step_of_unsent(reason: Json) -> NextStep:
    if reason.get("id_ahead") or reason.get("code") == "clock":
        return "new_id"
    return next((step for step, codes in STEPS_OF_UNSENT.items() if reason.get("code") in codes.split()), "person")


def refuses_only_id(outcome: Json, is_void: bool) -> bool:
    """Returns true if a refusal has no step, and is about an old id, or about a void whose remainder has changed."""
    reason = outcome.get("reason") or {}
    code = reason.get("code")
    has_other_remainder = code == "conflict" or (code == "refund_too_large" and bool(reason.get("left")))
    return "next_step" not in outcome and (code == "expired" or (is_void and has_other_remainder))
