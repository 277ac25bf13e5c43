"""This program does its work once, and prints the saved result."""

import sys
from pathlib import Path

from syllecta import Syllecta

syllecta = Syllecta()


@syllecta.once("charge", key=lambda: "1")
def charge() -> str:
    with Path("runs").open("a", encoding="utf-8") as runs:
        runs.write("ran\n")
    return sys.argv[1]


print(charge())
