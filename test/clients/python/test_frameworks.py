"""Handlers that fail, and their transactions, in Django, FastAPI and Starlette."""

import asyncio
import contextlib
import runpy
import sqlite3
import sys
import tempfile
import unittest
import warnings
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import bank
import django.test
import httpx
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.db import connection, transaction
from django.http import HttpRequest, HttpResponse
from django.urls import clear_url_caches, path
from fastapi import FastAPI, HTTPException, Request, Response
from fastapi.testclient import TestClient
from starlette.applications import Starlette
from syllecta.asgi import IdempotencyMiddleware
from syllecta.testing import FakeSyllecta

RECIPES = Path(__file__).parent / "../../../api/client/python/recipes"
DIRECTORY = unittest.enterModuleContext(tempfile.TemporaryDirectory())
DATABASE = {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{DIRECTORY}/shop.db", "ATOMIC_REQUESTS": True}

settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="test", DATABASES={"default": DATABASE})
django.setup()
urlpatterns: list[Any] = []


class Session(sqlite3.Connection):
    def __init__(self) -> None:
        super().__init__(DATABASE["NAME"], check_same_thread=False)


def mark_paid(order: str, _receipt: object, db: Any = None) -> None:
    (db or connection.cursor()).execute(f"replace into paid values ('{order}')")


def django_with(view: Callable[..., Any]) -> Any:
    urlpatterns[:] = [path("orders/<int:order_id>/pay", view)]
    clear_url_caches()
    return get_asgi_application()


def post(app: Any, order: int = 1) -> int:
    request = httpx.Request("POST", f"http://localhost/orders/{order}/pay", headers={"Idempotency-Key": "k"})
    return asyncio.run(httpx.ASGITransport(app, raise_app_exceptions=False).handle_async_request(request)).status_code


class FailingHandlers(unittest.TestCase):
    def test_the_status_arrives_and_no_200_is_saved(self) -> None:
        handler = mock.Mock()

        def handle(request: Request) -> Response:
            return Response(status_code=handler())

        def protected(framework: Any, outside: bool) -> Any:
            options = {"client": FakeSyllecta(), "scope": "http", "principal": lambda _: "ann"}
            if framework is django:
                return IdempotencyMiddleware(django_with(lambda _, order_id: HttpResponse(status=handler())), **options)
            app = framework()
            getattr(app, "add_api_route", app.add_route)("/orders/1/pay", handle, methods=["POST"])
            return IdempotencyMiddleware(app, **options) if outside else app.add_middleware(IdempotencyMiddleware, **options) or app

        for framework, outside in (django, True), (FastAPI, True), (FastAPI, False), (Starlette, True), (Starlette, False):
            raised = (django.http.Http404, [404] * 3) if framework is django else (HTTPException(402), [402] * 3)
            for failure, want in (402, [402] * 3), raised, (RuntimeError, [500, 201, 201]):
                with self.subTest(framework.__name__, outside=outside, failure=failure):
                    handler.side_effect, app = [failure, 201], protected(framework, outside)
                    self.assertEqual([post(app) for _ in want], want)


class Transactions(unittest.TestCase):
    def setUp(self) -> None:
        self.fake = self.enterContext(FakeSyllecta().patch())
        self.db = self.enterContext(contextlib.closing(Session()))
        self.db.executescript("drop table if exists paid; create table paid (id primary key)")
        self.mark_paid = mock.Mock(wraps=mark_paid)
        sys.modules["shop"] = SimpleNamespace(mark_paid=self.mark_paid, Session=Session, current_user=lambda: "ann")
        self.enterContext(mock.patch.object(HttpRequest, "user", SimpleNamespace(pk="ann"), create=True))
        bank.charges.clear()

    def paid(self) -> list[str]:
        return [order for (order,) in self.db.execute("select id from paid order by id")]

    def test_once_warns_under_atomic_requests(self) -> None:
        create, respond = self.fake.once("create", key=lambda order, _: order)(mark_paid), mock.Mock(side_effect=[RuntimeError, 201])
        app = django_with(lambda _, order_id: create(order_id, None) or HttpResponse(status=respond()))
        with self.assertWarnsRegex(RuntimeWarning, "mark_paid .* atomic block"):
            self.assertEqual((post(app), post(app), self.paid()), (500, 201, []))

    def test_the_django_recipe(self) -> None:
        pay = runpy.run_path(str(RECIPES / "django_view.py"))["pay"]
        self.check_recipe(django_with(pay), pay.__globals__)

    def test_the_fastapi_recipe(self) -> None:
        recipe = runpy.run_path(str(RECIPES / "fastapi_route.py"))
        self.check_recipe(recipe["api"], recipe["pay"].__globals__)

    def test_the_fastapi_recipe_flushes_at_shutdown(self) -> None:
        recipe = runpy.run_path(str(RECIPES / "fastapi_route.py"))
        with mock.patch.object(recipe["syllecta"], "flush") as flush:
            with TestClient(recipe["api"]):
                flush.assert_not_called()
            flush.assert_called_once()

    def check_recipe(self, app: Any, names: dict[str, Any]) -> None:
        caught = self.enterContext(warnings.catch_warnings(record=True, action="always", category=RuntimeWarning))
        with mock.patch.object(bank, "charge", side_effect=bank.Declined):
            self.assertEqual((post(app), self.paid()), (402, []))
        with mock.patch.dict(names, charge=lambda *args, real=names["charge"]: real(*args) and 1 / 0):  # the view fails after once
            self.assertEqual(post(app), 500)
        self.assertEqual((post(app), self.paid()), (201, ["ann:1"]))
        self.mark_paid.side_effect = [RuntimeError, mock.DEFAULT]  # the database fails after the charge
        self.assertEqual(post(app, 2), 500)
        self.fake.advance(60)
        self.assertEqual((post(app, 2), self.paid(), len(bank.charges)), (201, ["ann:1", "ann:2"], 2))
        self.assertFalse([each.message for each in caught if each.category is RuntimeWarning])


class InDjangosTestCase(django.test.TestCase):
    def test_only_the_programs_own_block_gets_a_warning(self) -> None:
        work = FakeSyllecta().once("s", key=str)(str)
        with warnings.catch_warnings(record=True, action="always", category=RuntimeWarning) as caught:
            work(1)
            with transaction.atomic():
                work(2)
        self.assertEqual([each.filename for each in caught if each.category is RuntimeWarning], [__file__])
