import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from typing import Annotated

import bank  # your payment provider
from fastapi import Depends, FastAPI, HTTPException
from shop import Session, current_user, mark_paid
from syllecta import NOTHING_HAPPENED, Syllecta

syllecta = Syllecta()


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    yield
    await asyncio.to_thread(syllecta.flush, 20)  # after SIGTERM, uvicorn skips atexit, which would wait for unsaved results


api = FastAPI(lifespan=lifespan)


def session() -> Iterator[Session]:
    with closing(Session()) as db:
        yield db  # a commit after this line could fail when once has already saved the receipt for all retries


def commit(db: Session, order: str, receipt: dict) -> dict:
    mark_paid(order, receipt, db)  # runs again after a crash, so use an upsert
    db.commit()
    return receipt


def find_charge(db: Session, order: str) -> object:
    receipt = bank.find_charge(order)
    return commit(db, order, receipt) if receipt else NOTHING_HAPPENED


@syllecta.once("charge-order", key=lambda db, order: order, reconcile=find_charge, safe_errors=bank.Declined)
def charge(db: Session, order: str) -> dict:
    return commit(db, order, bank.charge(order))


@api.post("/orders/{order_id}/pay", status_code=201)
def pay(order_id: int, user: Annotated[str, Depends(current_user)], db: Annotated[Session, Depends(session)]) -> dict:
    try:
        return charge(db, f"{user}:{order_id}")
    except bank.Declined:
        raise HTTPException(402, "declined") from None
