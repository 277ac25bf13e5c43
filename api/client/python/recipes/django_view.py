import bank  # your payment provider
from django.db import transaction
from django.http import HttpRequest, JsonResponse
from shop import mark_paid
from syllecta import NOTHING_HAPPENED, Syllecta

syllecta = Syllecta()


# once saves the receipt for all retries, so the order must be committed before that.
@transaction.atomic(durable=True)
def commit(order: str, receipt: dict) -> dict:
    mark_paid(order, receipt)  # runs again after a crash, so use update_or_create or its like
    return receipt


def find_charge(order: str) -> object:
    receipt = bank.find_charge(order)
    return commit(order, receipt) if receipt else NOTHING_HAPPENED


@syllecta.once("charge-order", key=lambda order: order, reconcile=find_charge, safe_errors=bank.Declined)
def charge(order: str) -> dict:
    return commit(order, bank.charge(order))


@transaction.non_atomic_requests  # with ATOMIC_REQUESTS, a later error of the view would roll the order back
def pay(request: HttpRequest, order_id: int) -> JsonResponse:
    try:
        return JsonResponse(charge(f"{request.user.pk}:{order_id}"), status=201)
    except bank.Declined:
        return JsonResponse({"detail": "declined"}, status=402)
