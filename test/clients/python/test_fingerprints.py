"""Fingerprints that are no strings."""

import enum
import hashlib
import itertools
import warnings
from datetime import date
from decimal import Decimal
from uuid import UUID, uuid4

from cluster import ClusterTest
from syllecta import FingerprintMismatch
from syllecta.testing import FakeSyllecta

Currency = enum.Enum("Currency", {"EUR": "eur", "USD": "usd"}, type=str)
Cents = enum.Enum("Cents", {"FEW": 5, "MANY": 500}, type=int)

# A fingerprint, a different one, and the text that the record has for the first.
CASES = [
    (1999, 2000, "1999"),
    (19.99, 19.98, "19.99"),
    (Decimal("19.90"), Decimal("19.91"), "19.90"),
    (UUID(int=1), UUID(int=2), "00000000-0000-0000-0000-000000000001"),
    (b"\xff#", b"\xfe#", r"b'\xff#'"),
    (date(2026, 1, 2), date(2026, 1, 3), "2026-01-02"),
    ((5, "eur"), (5, "usd"), "(5, 'eur')"),
    ("a#b", "a#c", "a#b"),
]


class Fingerprints(ClusterTest):
    def payer(self, client, key, **options):
        return client.once(self.scope, key=lambda _: key, fingerprint=lambda given: given, **options)(lambda _: uuid4())

    def check(self, client, own, other, text, at_most_once):
        key = uuid4()
        pay = self.payer(client, key, at_most_once=at_most_once)
        first = pay(own)
        self.assertEqual(pay(own), first)
        self.assertRaises(FingerprintMismatch, pay, other)
        self.assertEqual(client.get(self.scope, key).fingerprint, text)

    def test_an_equal_retry_gets_a_replay_and_a_different_one_a_mismatch(self):
        for client, at_most_once, case in itertools.product((self.client, FakeSyllecta()), (False, True), CASES):
            with self.subTest(client=type(client).__name__, at_most_once=at_most_once, case=case):
                self.check(client, *case, at_most_once)

    def test_false_values_count(self):
        cases = (0, 1, "0"), (1, 0, "1"), (False, True, "False"), (True, False, "True"), (Decimal(1), Decimal(0), "1"), ((), (1,), "()")
        for at_most_once, case in itertools.product((False, True), cases):
            with self.subTest(case, at_most_once=at_most_once):
                self.check(self.client, *case, at_most_once)

    def test_an_enum_has_the_text_that_released_clients_send(self):
        self.check(self.client, Currency.EUR, Currency.USD, "eur", at_most_once=False)
        self.check(self.client, Cents.FEW, Cents.MANY, "5", at_most_once=False)
        self.check(self.client, Currency.EUR, Currency.USD, "Currency.EUR", at_most_once=True)
        self.check(self.client, Cents.FEW, Cents.MANY, "Cents.FEW", at_most_once=True)

    def test_the_results_that_released_clients_stored_still_match(self):
        suffix = "#0123456789abcdef"
        cases = (0, False, ""), (0, True, "0" + suffix), (Cents.FEW, True, "Cents.FEW" + suffix), ("a#b", True, "a#b" + suffix)
        for client, (own, at_most_once, stored) in itertools.product((self.client, FakeSyllecta()), cases):
            with self.subTest(stored, client=type(client).__name__):
                key = uuid4()
                client.claim(self.scope, key, fingerprint=stored).lock.complete("paid")
                pay = self.payer(client, key, at_most_once=at_most_once)
                self.assertEqual(pay(own), "paid")
                if stored:
                    self.assertRaises(FingerprintMismatch, pay, "a")

    def test_none_and_an_empty_string_match_every_record(self):
        for at_most_once in False, True:
            pay = self.payer(self.client, uuid4(), at_most_once=at_most_once)
            with self.subTest(at_most_once), warnings.catch_warnings(record=True) as caught:
                first = pay("visa")
                self.assertEqual([pay(None), pay("")], [first, first])
                self.assertEqual(caught, [])

    def test_an_object_whose_text_hides_its_content_is_rejected_before_the_claim(self):
        digest = hashlib.sha256(b"first")
        for at_most_once, given in itertools.product((False, True), (digest, [1, digest], {"a": digest}, {1, 2})):
            with self.subTest(given, at_most_once=at_most_once):
                self.assertRaisesRegex(TypeError, "return a string", self.payer(self.client, "k", at_most_once=at_most_once), given)
                self.assertState("absent")

    def test_the_text_of_such_an_object_is_rejected_too(self):
        for at_most_once, given in itertools.product((False, True), (str(object()), str(hashlib.sha256()))):
            with self.subTest(given, at_most_once=at_most_once):
                key = uuid4()
                self.assertRaisesRegex(ValueError, "address", self.payer(self.client, key, at_most_once=at_most_once), given)
                self.assertState("absent", str(key))
        self.check(self.client, "<b>0x1f</b>", "None", "<b>0x1f</b>", at_most_once=False)

    async def test_claims_and_coroutines(self):
        async def work(_):
            return "again"

        for at_most_once, (own, other, _) in itertools.product((False, True), CASES):
            key = uuid4().hex
            pay = self.client.once(self.scope, key=lambda _, key=key: key, fingerprint=lambda given: given, at_most_once=at_most_once)(work)
            with self.subTest(at_most_once=at_most_once, own=own):
                lock = self.client.claim(self.scope, key, fingerprint=own, at_most_once=at_most_once).lock
                waiting = await self.client.aclaim(self.scope, key, fingerprint=own, at_most_once=at_most_once)
                self.assertGreater(waiting.retry_after, 0)
                lock.complete("paid")
                self.assertEqual(await pay(own), "paid")
                with self.assertRaises(FingerprintMismatch):
                    await pay(other)
