"""Charges each order once."""

from dataclasses import dataclass

from bank import Bank, Declined, Receipt
from syllecta import NOTHING_HAPPENED, Syllecta

# The lease must be longer than the bank's slowest call. After a crash, the retry waits until the lease has expired.
LEASE_SECONDS = 5

syllecta = Syllecta()  # reads SYLLECTA_SERVER and SYLLECTA_API_KEY


@dataclass(frozen=True)
class Order:
    id: str
    cents: int


def find_charge(bank: Bank, order: Order) -> object:
    """After a crash or an exception, only the bank knows whether the earlier attempt has charged."""
    return bank.find_charge(order.id) or NOTHING_HAPPENED


@syllecta.once(
    "charge-order",
    key=lambda bank, order: order.id,
    reconcile=find_charge,
    safe_errors=Declined,  # after any other exception, the bank may still charge
    fingerprint=lambda bank, order: str(order.cents),  # refuses the same order with another amount
    lease=LEASE_SECONDS,
)
def pay(bank: Bank, order: Order) -> Receipt:
    """Charges an order once, and returns the same receipt to every caller."""
    return bank.charge(order.id, order.cents)
