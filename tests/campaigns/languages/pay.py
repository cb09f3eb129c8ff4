"""A first payment with a generated client: A pays B 20, and then has not enough for 90 more."""

import sys

sys.path.insert(0, ".")

from paxbank_client import Client
from paxbank_client.api.accounts import get_balance
from paxbank_client.api.payments import make_transfer
from paxbank_client.models import NewPayment

bank = Client(sys.argv[1], raise_on_unexpected_status=True)

paid = make_transfer.sync(client=bank, body=NewPayment(from_="A", to="B", amount=20, reference="R-1"))
assert paid.outcome == "approved" and paid.origin == "A", paid
refused = make_transfer.sync(client=bank, body=NewPayment(from_="A", to="B", amount="90", reference="R-2"))
assert refused.outcome == "refused" and refused.reason.spendable == 80, refused
balance = get_balance.sync("A", client=bank)
assert balance.spendable_text == "80", balance
print("A can spend", balance.spendable_text)
