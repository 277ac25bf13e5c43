"""The payer of ../doc.go. It runs the recipes of docs/PAYMENTS.md."""

import contextlib
import json
import os
import re
import sys
import warnings
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace

import stripe
from program import say, when_input_ends
from syllecta import Syllecta, SyllectaError

stripe.api_key = "sk_test_mock"
stripe.api_base = os.environ["STRIPE_URL"]
warnings.filterwarnings("ignore", ".*share the scope")  # a shop has only one of the recipes


class CardDeclined(Exception):
    pass


def charge(order, card):
    """Uses Stripe as a bank without keys, so its SDK must not retry."""
    try:
        payment = stripe.PaymentIntent.create(
            amount=order["amount"],
            currency="eur",
            customer=order["customer"],
            payment_method=card,
            confirm=True,
            return_url="https://shop.example/return",
            metadata={"order": order["id"]},
            max_network_retries=0,
        )
    except stripe.StripeError as error:
        if with_keys.refuses_card(error):
            raise CardDeclined from error
        raise
    if payment.status != "succeeded":
        raise with_keys.Unfinished(payment)
    return payment


def find_charge(order_id):
    for payment in stripe.PaymentIntent.search(query=f"metadata['order']:'{order_id}'").data:
        if payment.status == "succeeded":
            return payment
        if payment.status != "canceled":
            stripe.PaymentIntent.cancel(payment.id)
    return None


def recipe(marker):
    blocks = re.findall(r"```python\n(.*?)```", Path("../../docs/PAYMENTS.md").read_text(), re.S)
    module = {"__name__": "recipe"}
    exec(next(block for block in blocks if marker in block), module)
    return SimpleNamespace(**module)


sys.modules["orders"] = SimpleNamespace(mark_paid=lambda order, payment, amount: say(order=order, payment=payment, amount=amount))
sys.modules["bank"] = SimpleNamespace(
    charge=charge,
    find_charge=find_charge,
    CardDeclined=CardDeclined,
    RateLimited=stripe.RateLimitError,
    SEARCH_LAG=timedelta(milliseconds=int(os.environ["SEARCH_LAG_MS"])),
)
with_keys = recipe("import stripe")


@Syllecta().once("charge-order", key=lambda order, card: order["id"], at_most_once=True, safe_errors=(CardDeclined, stripe.RateLimitError))
def at_most_once(order, card):
    return charge(order, card).id


EXAMPLES = {"keys": with_keys.pay, "reconcile": recipe("reconcile=").pay, "atMostOnce": at_most_once}


def run(click):
    order = {"id": click["order"], "customer": click["customer"], "amount": click["amount"]}
    try:
        payment_id = EXAMPLES[click["example"]](order, click["card"]) if click["card"] else with_keys.finish(order)
    except SyllectaError as error:
        return error.code, str(error)
    except (CardDeclined, with_keys.CardRefused) as error:
        return "refused", repr(error)
    except with_keys.Unfinished as error:
        return "unfinished", error.args[0].status
    except Exception as error:
        return "failed", repr(error)
    return "paid" if payment_id else "unpaid", payment_id


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        result, detail = run(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        with contextlib.suppress(ConnectionError):  # the customer has closed the tab
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(json.dumps({"result": result, "detail": detail}).encode())


class Server(ThreadingHTTPServer):
    request_queue_size = 256


server = Server(("127.0.0.1", 0), Handler)
when_input_ends(lambda: os._exit(0))
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
