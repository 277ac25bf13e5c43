"""Run a function once, however often it is called. Begin with Syllecta.once. All durations are seconds."""

from ._claim import Claim, Options, Record, RecordState
from ._client import Syllecta
from ._errors import (
    AlreadyCompleted,
    Final,
    FingerprintMismatch,
    InProgress,
    LockLost,
    OutcomeUnknown,
    Reentrant,
    SyllectaError,
    Unavailable,
    UsageLimit,
    ValueNotKept,
)
from ._lock import Lock, current_lock
from ._observer import Observation
from ._once import DONE, NOTHING_HAPPENED
from ._version import __version__

__all__ = [
    "DONE",
    "NOTHING_HAPPENED",
    "AlreadyCompleted",
    "Claim",
    "Final",
    "FingerprintMismatch",
    "InProgress",
    "Lock",
    "LockLost",
    "Observation",
    "Options",
    "OutcomeUnknown",
    "Record",
    "RecordState",
    "Reentrant",
    "Syllecta",
    "SyllectaError",
    "Unavailable",
    "UsageLimit",
    "ValueNotKept",
    "__version__",
    "current_lock",
]
