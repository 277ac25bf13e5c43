"""The server for callers who leave, as ../doc.go describes it. Its argument is the name of a row in ../leaving_python_test.go."""

import asyncio
import contextlib
import http.client
import os
import socket
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import uvicorn
from program import when_input_ends
from syllecta import Syllecta
from syllecta.asgi import IdempotencyMiddleware
from uvicorn.protocols.http.h11_impl import H11Protocol

OPTIONS: dict[str, Any] = {"client": Syllecta(timeout=60), "scope": "http", "principal": lambda asgi: "ann", "lease": 5}
OWN = {"X-Order": "7"}
FASTAPI_LAYERS = {  # the first layer is the outermost
    "fastapi": ["ours"],
    "fastapi-with-inner-middleware": ["ours", "passing"],
    "fastapi-with-outer-middleware": ["passing", "ours"],
    "fastapi-with-inner-gzip": ["ours", "gzip", "passing"],
    "fastapi-with-outer-gzip": ["gzip", "passing", "ours"],
}
urlpatterns: list[Any] = []


def ask(script: str, step: str) -> bytes:
    url = urlsplit(script)
    with contextlib.closing(http.client.HTTPConnection(url.netloc)) as connection:
        connection.request("POST", f"{url.path}/{step}")
        return connection.getresponse().read()


def work(request: Any) -> Path:
    return Path(ask(request.headers["x-script"], "run").decode())


def ask_bank(request: Any) -> bytes:
    return ask(request.headers["x-script"], "bank")


def chunks(request: Any) -> Iterator[bytes]:
    while chunk := ask(request.headers["x-script"], "chunk"):
        yield chunk


async def async_chunks(request: Any) -> AsyncIterator[bytes]:
    while chunk := await asyncio.to_thread(ask, request.headers["x-script"], "chunk"):
        yield chunk


def starlette_response(request: Any, path: Path) -> Any:
    from starlette.exceptions import HTTPException
    from starlette.responses import FileResponse, JSONResponse, RedirectResponse, Response, StreamingResponse

    match request.url.path:
        case "/json":
            return JSONResponse({"id": 7}, 201, OWN)
        case "/empty":
            return Response(status_code=204, headers=OWN)
        case "/redirect":
            return RedirectResponse("/orders/7", 303, OWN)
        case "/file":
            return FileResponse(path, headers=OWN, filename="report.txt")
        case "/large":
            return Response(path.read_bytes(), headers=OWN, media_type="text/plain")
        case "/stream":
            return StreamingResponse(async_chunks(request), headers=OWN, media_type="text/plain")
        case "/stream/sync":
            return StreamingResponse(chunks(request), headers=OWN, media_type="text/plain")
        case "/bank":
            return Response(ask_bank(request), 402, OWN, "text/plain")
        case "/error":
            raise HTTPException(402, "no funds", OWN)
    raise RuntimeError("a bug")


def starlette_app() -> Any:
    from starlette.applications import Starlette

    async def handle(request: Any) -> Any:
        path = await asyncio.to_thread(work, request)
        return await asyncio.to_thread(starlette_response, request, path)

    app = Starlette()
    app.add_route("/{path:path}", handle, methods=["POST"])
    app.add_middleware(IdempotencyMiddleware, **OPTIONS)
    return app


def fastapi_app(row: str) -> Any:
    from fastapi import FastAPI, Request, Response
    from starlette.middleware.base import BaseHTTPMiddleware
    from starlette.middleware.gzip import GZipMiddleware

    app = FastAPI()

    @app.post("/json", status_code=201)
    def create(request: Request, response: Response) -> dict[str, int]:
        work(request)
        response.headers.update(OWN)
        return {"id": 7}

    @app.post("/empty", status_code=204)
    def update(request: Request, response: Response) -> None:
        work(request)
        response.headers.update(OWN)

    @app.post("/{path:path}")
    def handle(request: Request) -> Any:
        return starlette_response(request, work(request))

    add = {
        "ours": lambda: app.add_middleware(IdempotencyMiddleware, **OPTIONS),
        "gzip": lambda: app.add_middleware(GZipMiddleware, minimum_size=1),
        "passing": lambda: app.add_middleware(BaseHTTPMiddleware, dispatch=lambda request, call_next: call_next(request)),
    }
    for layer in reversed(FASTAPI_LAYERS[row]):
        add[layer]()
    return app


def django_app(row: str) -> Any:
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.http import FileResponse, HttpResponse, HttpResponseRedirect, JsonResponse, StreamingHttpResponse
    from django.urls import re_path

    def view(request: Any) -> Any:
        path = work(request)
        match request.path:
            case "/json":
                return JsonResponse({"id": 7}, status=201, headers=OWN)
            case "/empty":
                return HttpResponse(status=204, headers=OWN)
            case "/redirect":
                return HttpResponseRedirect("/orders/7", headers=OWN)
            case "/file":
                return FileResponse(path.open("rb"), as_attachment=True, headers=OWN)
            case "/large":
                return HttpResponse(path.read_bytes(), "text/plain", headers=OWN)
            case "/stream":
                return StreamingHttpResponse(async_chunks(request), "text/plain", headers=OWN)
            case "/stream/sync":
                return StreamingHttpResponse(chunks(request), "text/plain", headers=OWN)
            case "/bank":
                return HttpResponse(ask_bank(request), "text/plain", status=402, headers=OWN)
            case "/error":  # Django has no exception for 402
                return HttpResponse("no funds", status=402, headers=OWN)
        raise RuntimeError("a bug")

    async def async_view(request: Any) -> Any:
        await asyncio.to_thread(work, request)
        return JsonResponse({"id": 7}, status=201, headers=OWN)

    middleware = ["django.middleware.gzip.GZipMiddleware"] if row == "django-with-gzip" else []
    settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="test", MIDDLEWARE=middleware)
    urlpatterns.extend([re_path("^json/async$", async_view), re_path("", view)])
    return IdempotencyMiddleware(get_asgi_application(), **OPTIONS)


class ReportingProtocol(H11Protocol):
    """Reports a disconnect. An ASGI middleware could only learn of one by taking the message that the framework waits for."""

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        if self.cycle and not self.cycle.response_complete:
            threading.Thread(target=report_disconnect, args=[dict(self.headers)[b"x-script"].decode()]).start()


def report_disconnect(script: str) -> None:
    with contextlib.suppress(OSError):  # the test may have ended
        ask(script, "left")


async def serve(app: Any) -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))  # each waiting handler holds a thread
    listener = socket.create_server(("127.0.0.1", 0))
    print(f"http://127.0.0.1:{listener.getsockname()[1]}", flush=True)
    await uvicorn.Server(uvicorn.Config(app, http=ReportingProtocol, lifespan="off", log_level="critical")).serve([listener])


when_input_ends(lambda: os._exit(0))
row = sys.argv[1]
asyncio.run(serve(django_app(row) if row.startswith("django") else starlette_app() if row == "starlette" else fastapi_app(row)))
