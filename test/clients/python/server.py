"""The server of ../doc.go. Its argument names the framework."""

import asyncio
import base64
import contextlib
import http.client
import json
import os
import socket
import sys
from urllib.parse import urlsplit

import uvicorn
from program import when_input_ends
from syllecta import Syllecta
from syllecta.asgi import IdempotencyMiddleware

METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"]
COMMON = {
    "client": Syllecta(timeout=60),
    "scope": "http",
    "principal": lambda request: dict(request["headers"]).get(b"x-user", b"").decode(),
    "docs_url": "https://example.com/idempotency",
}
OPTIONS = {
    "plain": {},
    "required": {"required": True},
    "wait": {"wait": 60},
    "keep": {"keep_server_errors": True},
    "open": {"fail_open": True},
    "again": {"lease": 2, "at_most_once": False},
    "most": {"lease": 2},
    "named": {"release_statuses": [408, 502]},
    "put": {"methods": ["PUT", "DELETE"]},
}
urlpatterns = []


def ask(url, body):
    """Returns the test's script, whose body is bytes or a stream."""
    with contextlib.closing(http.client.HTTPConnection(urlsplit(url).netloc)) as connection:
        connection.request("POST", urlsplit(url).path, body)
        script = json.load(connection.getresponse())
    if script["throw"]:
        raise RuntimeError("the script says throw")
    content = base64.b64decode(script["body"] or "")

    async def stream():
        yield content

    return script | {"body": stream() if script["stream"] else content}


def starlette_app(options):
    from starlette.applications import Starlette
    from starlette.requests import Request
    from starlette.responses import Response, StreamingResponse

    async def handle(request: Request):
        script = await asyncio.to_thread(ask, request.headers["x-script"], await request.body())
        response = (StreamingResponse if script["stream"] else Response)(script["body"], script["status"])
        for name, value in script["headers"]:
            response.headers.append(name, value)
        return response

    if sys.argv[1] == "fastapi":
        from fastapi import FastAPI

        app = FastAPI()
        app.add_api_route("/{path:path}", handle, methods=METHODS)
        app.middleware("http")(lambda request, call_next: call_next(request))  # it sends every body in parts
    else:
        app = Starlette()
        app.add_route("/{path:path}", handle, methods=METHODS)
    app.add_middleware(IdempotencyMiddleware, **options)
    return app


def django_app(options):
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.http import HttpResponse, StreamingHttpResponse
    from django.urls import re_path

    def view(request):
        script = ask(request.headers["x-script"], request.body)
        headers = {name: ", ".join(value for other, value in script["headers"] if other == name) for name, _ in script["headers"]}
        return (StreamingHttpResponse if script["stream"] else HttpResponse)(script["body"], status=script["status"], headers=headers)

    if not settings.configured:
        settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="test", DATA_UPLOAD_MAX_MEMORY_SIZE=4 << 20)
        urlpatterns.append(re_path("", view))
    return IdempotencyMiddleware(get_asgi_application(), **options)


async def route(request, receive, send):
    await apps[request["path"].split("/")[1]](request, receive, send)


when_input_ends(lambda: os._exit(0))
apps = {path: (django_app if sys.argv[1] == "django" else starlette_app)(COMMON | options) for path, options in OPTIONS.items()}
listener = socket.create_server(("127.0.0.1", 0))
print(f"http://127.0.0.1:{listener.getsockname()[1]}", flush=True)
uvicorn.Server(uvicorn.Config(route, lifespan="off", log_level="warning")).run([listener])
