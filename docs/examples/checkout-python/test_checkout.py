from datetime import timedelta
from pathlib import Path
from unittest import mock

import pytest
from bank import LIMIT_CENTS, Bank, Declined
from checkout import LEASE_SECONDS, Order, SearchMayLag, pay
from syllecta import FingerprintMismatch
from syllecta.testing import FakeSyllecta

ORDER = Order("order-1", 4200)


@pytest.fixture
def bank(tmp_path: Path) -> Bank:
    return Bank(tmp_path / "bank.json")


def pay_once(bank: Bank) -> None:
    """Pays the order, and checks that the receipt is that of the bank's only charge."""
    receipt = pay(bank, ORDER)
    assert bank.charges() == [receipt]


def test_a_retry_gets_the_same_receipt(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    pay_once(bank)
    pay_once(bank)


def test_the_worker_died_after_the_charge_and_the_retry_does_not_charge_again(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    with fake_syllecta.crash("before_save"):
        pay(bank, ORDER)
    fake_syllecta.advance(LEASE_SECONDS)
    pay_once(bank)


def test_the_worker_died_before_the_charge_and_the_retry_charges(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    with fake_syllecta.crash("before_work"):
        pay(bank, ORDER)
    fake_syllecta.advance(LEASE_SECONDS)
    pay_once(bank)


def test_nothing_is_charged_while_the_bank_cannot_tell(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    with fake_syllecta.crash("before_save"):
        pay(bank, ORDER)
    fake_syllecta.advance(LEASE_SECONDS)
    with mock.patch.object(bank, "find_charge", side_effect=TimeoutError), pytest.raises(TimeoutError):
        pay(bank, ORDER)
    pay_once(bank)


def test_nothing_is_charged_while_the_search_may_lag(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    bank.search_lag = timedelta(hours=1)
    with fake_syllecta.crash("before_save"):
        pay(bank, ORDER)
    fake_syllecta.advance(LEASE_SECONDS)
    with mock.patch.object(bank, "find_charge", return_value=None), pytest.raises(SearchMayLag):
        pay(bank, ORDER)
    pay_once(bank)


def test_a_declined_card_frees_the_order(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    with pytest.raises(Declined):
        pay(bank, Order(ORDER.id, LIMIT_CENTS + 1))
    pay_once(bank)


def test_another_amount_is_refused(fake_syllecta: FakeSyllecta, bank: Bank) -> None:
    pay_once(bank)
    with pytest.raises(FingerprintMismatch):
        pay(bank, Order(ORDER.id, 1))
