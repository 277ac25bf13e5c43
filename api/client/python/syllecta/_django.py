"""What the client needs to know of Django. It never imports Django into a program that has not."""

import sys


def in_transaction() -> bool:
    """Reports whether the calling thread is in an atomic block, other than those that Django's TestCase puts around each test."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    try:
        if connections is None or "settings" not in vars(connections):  # asking would load the settings
            return False
        return any(not block._from_testcase for each in connections.all(initialized_only=True) for block in each.atomic_blocks)
    except Exception:  # Django before 4.1
        return False
