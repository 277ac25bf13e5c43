"""Reads and builds pydantic models by their stored values, so that no hook of their class changes a result."""

import dataclasses
import functools
from collections.abc import Callable, Iterable
from typing import Any

from . import _classes, _rows

_SCALARS = frozenset((type(None), bool, int, float, str))


def is_version_1(cls: type) -> bool:
    return not hasattr(cls, "model_construct")


def declared_fields(cls: Any) -> dict[str, Any]:
    fields: dict[str, Any] = cls.__fields__ if is_version_1(cls) else cls.model_fields
    return fields


def is_required(cls: type, name: str) -> bool:
    field = declared_fields(cls).get(name)
    if field is None:
        return False
    return bool(field.required if is_version_1(cls) else field.is_required())


def has_private_attributes(model: Any) -> bool:
    if is_version_1(type(model)):
        return any(hasattr(model, name) for name in model.__private_attributes__)
    return bool(getattr(model, "__pydantic_private__", None))


def given_fields(model: Any) -> set[str]:
    given: set[str] = model.__fields_set__ if is_version_1(type(model)) else model.model_fields_set
    return given


def missing_fields(model: Any) -> list[str]:
    return [name for name in declared_fields(type(model)) if name not in vars(model)]


def fields_of(model: Any, losses: set[str]) -> dict[str, object]:
    """Returns the fields, the extras and the other public attributes. A class with its own __iter__ would yield something else."""
    if is_version_1(type(model)):  # it keeps its extras with the fields, and its private attributes in slots
        return {name: each for name, each in vars(model).items() if name != _rows.STATE}
    declared = declared_fields(type(model))
    fields = {name: each for name, each in vars(model).items() if name in declared or not name.startswith("_")}
    for name, extra in _extras_of(model).items():
        if name in declared:
            losses.add(f"the extra {name} of {type(model).__name__} is not saved, because a field has that name")
        else:
            fields[name] = extra
    return fields


def has_own_iter(cls: Any) -> bool:
    return getattr(cls.__iter__, "__module__", None) not in ("pydantic.main", "pydantic.v1.main")


def is_cached_property(cls: Any, name: str) -> bool:
    return name not in declared_fields(cls) and isinstance(getattr(cls, name, None), functools.cached_property)


def is_hidden_by_iter(model: Any, name: str) -> bool:
    """Reports whether iterating over the model yields pairs of a name and a value, but none for this field."""
    try:
        return name not in {yielded for yielded, _ in model}
    except Exception:
        return False


def build(cls: Any, fields: dict[str, object], given: set[str]) -> object:
    """Skips validation: a validator may change a value each time, or refuse tomorrow what it accepts today."""
    declared = declared_fields(cls)
    if is_version_1(cls):
        model = cls.construct(_fields_set=given, **fields)
    else:
        model = _construct(cls, declared, fields, given)
    vars(model).update((name, each) for name, each in fields.items() if name in declared)  # a name can be another field's alias
    if missing := declared.keys() - vars(model).keys():
        raise ValueError(f"the record is missing the field {min(missing)} of {cls.__name__}")
    return model


def _construct(cls: Any, declared: dict[str, Any], fields: dict[str, object], given: set[str]) -> Any:
    """model_construct calls model_post_init, which private attributes need. The fields have been through it, so its changes are undone."""
    _rows.prepare_class(cls)
    undo_steps = _snapshot([given, *fields.values()]) if cls.__pydantic_post_init__ else []
    model = cls.model_construct(_fields_set=given, **fields)
    for undo in undo_steps:
        undo()

    extras = {}
    for name, each in fields.items():
        if name in declared:
            continue
        if _rows.is_relationship(cls, name) or is_cached_property(cls, name):
            vars(model)[name] = each
        else:
            extras[name] = each
    if cls.model_config.get("extra") == "allow":
        object.__setattr__(model, "__pydantic_extra__", extras)
    return model


def build_root(cls: Any, root: object) -> object:
    undo_steps = _snapshot([root]) if cls.__pydantic_post_init__ else []
    model = cls.model_construct(root)
    for undo in undo_steps:
        undo()
    vars(model)["root"] = root
    return model


def _snapshot(values: Iterable[object]) -> list[Callable[[], None]]:
    """Returns the steps that restore these values and their parts in place. A copy would not do: private attributes may refer to parts."""
    steps: list[Callable[[], None]] = []
    seen = set()  # a default may contain itself
    left: list[Any] = list(values)
    for value in left:
        if type(value) in _SCALARS or id(value) in seen:
            continue
        seen.add(id(value))
        kind = _classes.kind_of(type(value))
        if kind == "model":
            steps.append(functools.partial(vars(value).update, vars(value).copy()))
            left += [vars(value).get(name) for name in declared_fields(type(value))]
            left += [_extras_of(value), given_fields(value)]
        elif kind == "dataclass":
            for field in dataclasses.fields(value):
                if hasattr(value, field.name):
                    part = getattr(value, field.name)
                    steps.append(functools.partial(_restore_attribute, value, field.name, part))
                    left.append(part)
        elif type(value) in (dict, list, set):
            steps.append(functools.partial(_refill, value, value.copy()))
            left += value.values() if isinstance(value, dict) else value
        elif isinstance(value, tuple):
            left += tuple.__iter__(value)
    return steps


def _restore_attribute(value: object, name: str, part: object) -> None:
    if getattr(value, name, None) is not part:
        object.__setattr__(value, name, part)


def _refill(container: Any, items: Any) -> None:
    container.clear()
    if isinstance(container, list):
        container.extend(items)
    else:
        container.update(items)


def _extras_of(model: Any) -> dict[str, object]:
    extras: dict[str, object] | None = getattr(model, "__pydantic_extra__", None)
    return {} if extras is None else extras
