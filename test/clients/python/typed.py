"""What mypy sees in a user's program. Under --strict, each ignore that has no error is an error."""

from typing import assert_type

from starlette.applications import Starlette
from syllecta import Syllecta
from syllecta.asgi import IdempotencyMiddleware

syllecta = Syllecta()
Starlette().add_middleware(IdempotencyMiddleware, syllecta, scope="payments", principal=lambda asgi: "ann", lease=5)
syllecta.once("orders", key=str, safe_errors=lambda error: error.code == 402)
syllecta.once("orders", key=str, safe_errors="Declined")  # type: ignore[arg-type]


@syllecta.once("orders", key=lambda order: order, safe_errors=[KeyError, ValueError])
async def charge(order: int) -> str:
    async with syllecta.lock("deploy", order, leese=5) as lock:  # type: ignore[call-arg]
        assert_type(lock.fence, int)
        return assert_type(await charge("1"), str)  # type: ignore[arg-type]
