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


def get_order(_user: str, order_id: int, db: Any = None) -> SimpleNamespace:
    rows = (db or connection.cursor()).execute(f"select paid, tracking_number from orders where id = {order_id}")
    paid, tracking_number = rows.fetchone()
    return SimpleNamespace(paid=paid, tracking_number=tracking_number)


def mark_fulfilled(order_id: int, tracking_number: str, db: Any = None) -> None:
    (db or connection.cursor()).execute(f"update orders set tracking_number = '{tracking_number}' where id = {order_id}")


def django_with(view: Callable[..., Any]) -> Any:
    urlpatterns[:] = [path("orders/<int:order_id>/shipment", view)]
    clear_url_caches()
    return get_asgi_application()


def send(app: Any) -> httpx.Response:
    async def request() -> httpx.Response:
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app, raise_app_exceptions=False)) as client:
            return await client.post("http://localhost/orders/1/shipment", headers={"Idempotency-Key": "k"})

    return asyncio.run(request())


def post(app: Any) -> int:
    return send(app).status_code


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
            getattr(app, "add_api_route", app.add_route)("/orders/1/shipment", handle, methods=["POST"])
            return IdempotencyMiddleware(app, **options) if outside else app.add_middleware(IdempotencyMiddleware, **options) or app

        for framework, outside in (django, True), (FastAPI, True), (FastAPI, False), (Starlette, True), (Starlette, False):
            raised = (django.http.Http404, [404] * 3) if framework is django else (HTTPException(402), [402] * 3)
            for failure, want in (402, [402] * 3), raised, (RuntimeError, [500, 409, 409]):
                with self.subTest(framework.__name__, outside=outside, failure=failure):
                    handler.side_effect, app = [failure, 201], protected(framework, outside)
                    self.assertEqual([post(app) for _ in want], want)

    def test_in_django_only_a_returned_status_frees_the_key(self) -> None:
        def marked() -> HttpResponse:
            response = HttpResponse(status=429)
            response.exception = True  # as Django REST framework does for an exception that it has caught
            return response

        cases = {
            "a returned 429": (lambda: HttpResponse(status=429), [429, 429]),
            "a returned 500": (lambda: HttpResponse(status=500), [500, 500]),
            "a caught exception": (marked, [429, 409]),
            "an uncaught exception": (lambda: 1 / 0, [500, 409]),
        }
        for name, (respond, want) in cases.items():
            with self.subTest(name):
                site = django_with(lambda _, order_id, respond=respond: respond())
                app = IdempotencyMiddleware(site, FakeSyllecta(), scope="http", principal=lambda _: "ann", release_statuses=[500])
                self.assertEqual([post(app), post(app)], want)


class Shop(unittest.TestCase):
    """Provides the recipes' module `shop`, with one paid order. Its carrier books as often as it is asked to."""

    def setUp(self) -> None:
        self.fake = self.enterContext(FakeSyllecta().patch())
        self.db = self.enterContext(contextlib.closing(Session()))
        self.db.executescript("""
            drop table if exists orders;
            create table orders (id primary key, paid, tracking_number);
            insert into orders values (1, true, null);
        """)
        self.book_shipment = mock.Mock(side_effect=lambda reference: f"track-{self.book_shipment.call_count}")
        sys.modules["shop"] = SimpleNamespace(
            Session=Session,
            book_shipment=self.book_shipment,
            current_user=lambda: "ann",
            get_order=get_order,
            mark_fulfilled=mark_fulfilled,
        )
        self.enterContext(mock.patch.object(HttpRequest, "user", SimpleNamespace(pk="ann"), create=True))

    def committed_tracking_number(self) -> str | None:
        return get_order("ann", 1, self.db).tracking_number


class Transactions(Shop):
    def test_once_warns_under_atomic_requests(self) -> None:
        fulfill = self.fake.once("fulfill", key=lambda order_id, _: order_id)(mark_fulfilled)
        respond = mock.Mock(side_effect=[RuntimeError, 201])
        app = django_with(lambda _, order_id: fulfill(order_id, "track-1") or HttpResponse(status=respond()))
        with self.assertWarnsRegex(RuntimeWarning, "mark_fulfilled .* atomic block"):
            self.assertEqual([post(app), post(app)], [500, 201])
        self.assertIsNone(self.committed_tracking_number())


class RecipeTests:
    """The tests of both recipes. A subclass of Shop sets `app` to the recipe's application, and `names` to its globals."""

    def assert_ships(self, tracking_number: str) -> None:
        response = send(self.app)
        self.assertEqual(response.status_code, 201)
        self.assertEqual(response.json(), {"tracking_number": tracking_number})
        self.assertEqual(self.committed_tracking_number(), tracking_number)

    def test_once_does_not_warn(self) -> None:
        with warnings.catch_warnings(record=True, action="always", category=RuntimeWarning) as caught:
            self.assert_ships("track-1")
        self.assertEqual([each.message for each in caught if each.category is RuntimeWarning], [])

    def test_a_repeat_after_25_hours_books_nothing(self) -> None:
        self.assert_ships("track-1")
        self.fake.advance(25 * 3600)
        self.assertEqual(self.fake.get("book-shipment", "ann:1").state, "absent")
        self.assert_ships("track-1")
        self.book_shipment.assert_called_once()

    def test_an_order_ships_only_after_it_is_paid(self) -> None:
        self.db.executescript("update orders set paid = false")
        self.assertEqual(post(self.app), 409)
        self.book_shipment.assert_not_called()
        self.db.executescript("update orders set paid = true")
        self.assert_ships("track-1")

    def test_the_order_stays_committed_if_the_view_fails_after_once(self) -> None:
        ship = self.names["ship"]

        def ship_and_fail(*args: Any) -> None:
            ship(*args)
            raise RuntimeError("the view fails")

        with mock.patch.dict(self.names, ship=ship_and_fail):
            self.assertEqual(post(self.app), 500)
        self.assert_ships("track-1")

    def test_a_retry_after_a_database_error_books_with_the_same_reference(self) -> None:
        with mock.patch.dict(self.names, mark_fulfilled=mock.Mock(side_effect=sqlite3.OperationalError)):
            self.assertEqual(post(self.app), 500)
        self.assert_ships("track-2")
        self.assertEqual(self.book_shipment.call_args_list, [mock.call(reference=1)] * 2)


class DjangoRecipe(RecipeTests, Shop):
    def setUp(self) -> None:
        super().setUp()
        view = runpy.run_path(str(RECIPES / "django_view.py"))["create_shipment"]
        self.app = django_with(view)
        self.names = view.__globals__


class FastAPIRecipe(RecipeTests, Shop):
    def setUp(self) -> None:
        super().setUp()
        recipe = runpy.run_path(str(RECIPES / "fastapi_route.py"))
        self.app = recipe["api"]
        self.names = recipe["create_shipment"].__globals__

    def test_it_flushes_at_shutdown(self) -> None:
        with mock.patch.object(self.names["syllecta"], "flush") as flush:
            with TestClient(self.app):
                flush.assert_not_called()
            flush.assert_called_once()


class InDjangosTestCase(django.test.TestCase):
    def test_only_the_programs_own_block_gets_a_warning(self) -> None:
        work = FakeSyllecta().once("s", key=str)(str)
        with warnings.catch_warnings(record=True, action="always", category=RuntimeWarning) as caught:
            work(1)
            with transaction.atomic():
                work(2)
        self.assertEqual([each.filename for each in caught if each.category is RuntimeWarning], [__file__])
