"""The payer of ../doc.go. It runs the examples of the README."""

import json
import os
import re
import sys
import threading
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import stripe
from program import say
from syllecta import Syllecta, SyllectaError

stripe.api_key, stripe.api_base = "sk_test_mock", os.environ["STRIPE_URL"]
cards = {}  # by order, for the examples that leave the card to the bank


def charge(order_id):
    """Uses Stripe as a bank without keys, so its SDK must not retry."""
    parameters = {"amount": 4200, "currency": "eur", "payment_method": cards[order_id], "confirm": True, "metadata": {"order": order_id}}
    return stripe.PaymentIntent.create(**parameters, max_network_retries=0).id


def find_charge(order_id):
    found = stripe.PaymentIntent.search(query=f"metadata['order']:'{order_id}' AND status:'succeeded'").data
    return found[0].id if found else None


def example(marker):
    blocks = re.findall(r"```python\n(.*?)```", Path("../../api/client/python/README.md").read_text(), re.S)
    module = {"__name__": "readme"}
    exec(next(block for block in blocks if marker in block), module)
    return SimpleNamespace(**module)


sys.modules["bank"] = SimpleNamespace(charge=charge, find_charge=find_charge, Declined=stripe.CardError, SEARCH_LAG=timedelta(seconds=15))
first, second = example("stripe"), example("reconcile=")
at_most_once = Syllecta().once("charge-once", key=str, at_most_once=True, safe_errors=(stripe.CardError, stripe.RateLimitError))(charge)
EXAMPLES = {
    "keys": lambda order_id: first.pay({"id": order_id, "amount": 4200}, cards[order_id]),
    "reconcile": second.charge,
    "atMostOnce": at_most_once,
}


def pay(call):
    cards[call["order"]] = call["card"]
    try:
        say(order=call["order"], result="paid", detail=EXAMPLES[call["example"]](call["order"]))
    except SyllectaError as error:
        say(order=call["order"], result=error.code, detail=str(error))
    except Exception as error:
        say(order=call["order"], result="declined" if isinstance(error, stripe.CardError) else "failed", detail=repr(error))


for call in map(json.loads, sys.stdin.buffer):
    threading.Thread(target=pay, args=[call]).start()
os._exit(0)
