"""The payment provider of the recipes for frameworks."""

from datetime import timedelta

SEARCH_LAG = timedelta(0)

charges: list[dict[str, object]] = []


class Declined(Exception):
    pass


def charge(order_id: object) -> dict[str, object]:
    charges.append({"order": order_id, "charge": len(charges) + 1})
    return charges[-1]


def find_charge(order_id: object) -> dict[str, object] | None:
    return next((each for each in charges if each["order"] == order_id), None)
