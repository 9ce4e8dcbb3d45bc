"""A faster drop-in `dataclass`, for the classes that are loaded on every start of the program.

The standard one compiles six methods for each class, and with it, a command takes 8 to 20 % more
CPU time even though its imports are lazy. Here the classes share all methods except `__init__`,
which is compiled on first use. mypy, `replace`, `fields`, `match` and `pickle` work as usual.

Only mypy enforces `frozen`, because guarded objects take twice as long to create. The tests call
`guard_frozen` to enforce it at run time too.
"""

import dataclasses
from collections.abc import Callable
from dataclasses import MISSING, Field, FrozenInstanceError
from operator import attrgetter, ge, gt, le, lt
from types import MemberDescriptorType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from dataclasses import dataclass as dataclass
else:

    def dataclass(cls=None, *, frozen=False, slots=False, eq=True, repr=True, order=False):
        """Return *cls* as a data class, or a decorator, like `dataclasses.dataclass`."""

        def decorate(cls):
            return _build_class(cls, frozen=frozen, slots=slots, eq=eq, with_repr=repr, order=order)

        return decorate if cls is None else decorate(cls)


_is_guarding = False


def guard_frozen() -> None:
    """Make the frozen classes that are defined from now on reject assignments."""
    global _is_guarding
    _is_guarding = True


def _build_class(
    cls: type, *, frozen: bool, slots: bool, eq: bool, with_repr: bool, order: bool
) -> type:
    namespace = cls.__dict__
    user_defined = {
        name for name in ("__init__", "__repr__", "__eq__", "__hash__") if name in namespace
    }

    if not cls.__doc__:  # otherwise `dataclasses` inspects the class to generate one
        cls.__doc__ = cls.__name__
    new_cls: Any = dataclasses.dataclass(init=False, repr=False, eq=False, slots=slots)(cls)
    fields = dataclasses.fields(new_cls)
    compared = tuple(f.name for f in fields if f.compare)

    methods: dict[str, Any] = {
        "__init__": _lazy_init(new_cls, fields, frozen=frozen and _is_guarding)
    }
    if with_repr:
        methods["__repr__"] = _repr
    if eq:
        methods["__eq__"], hash_method = _equality_methods(compared)
        methods["__hash__"] = hash_method if frozen else None
    if order:
        methods |= _ordering_methods(compared)
    for name, method in methods.items():
        if name not in user_defined:
            setattr(new_cls, name, method)

    if frozen and slots:
        new_cls.__getstate__, new_cls.__setstate__ = _pickle_methods(tuple(f.name for f in fields))
    if frozen and _is_guarding:
        new_cls.__setattr__ = _refuse_to_set
        new_cls.__delattr__ = _refuse_to_delete

    result: type = new_cls
    return result


def _lazy_init(cls: Any, fields: tuple[Field[Any], ...], *, frozen: bool) -> Callable[..., None]:
    """Return an `__init__` that compiles the real one at the first call and replaces itself."""

    def __init__(self: Any, *args: Any, **values: Any) -> None:
        cls.__init__ = compiled = _compile_init(cls, fields, frozen=frozen)
        compiled(self, *args, **values)

    return __init__


def _compile_init(cls: Any, fields: tuple[Field[Any], ...], *, frozen: bool) -> Callable[..., None]:
    namespace: dict[str, Any] = {"_setattr": object.__setattr__, "_MISSING": MISSING}
    positional: list[str] = []
    keyword_only: list[str] = []
    body: list[str] = []

    for field in fields:
        name = field.name
        value = field.name
        parameter = name
        if not field.init and field.default_factory is field.default is MISSING:
            continue

        if field.default_factory is not MISSING:
            namespace[f"_new_{name}"] = field.default_factory
            parameter = f"{name}=_MISSING"
            value = f"_new_{name}() if {name} is _MISSING else {name}"
        elif field.default is not MISSING:
            namespace[f"_default_{name}"] = field.default
            parameter = f"{name}=_default_{name}"

        if field.init:
            (keyword_only if field.kw_only else positional).append(parameter)
        else:
            value = f"_new_{name}()" if f"_new_{name}" in namespace else f"_default_{name}"

        slot = getattr(cls, name, None)
        if not frozen:
            body.append(f"self.{name}={value}")
        elif isinstance(slot, MemberDescriptorType):
            # Setting a slot directly takes a third of the time of `object.__setattr__`.
            namespace[f"_fill_{name}"] = slot.__set__
            body.append(f"_fill_{name}(self,{value})")
        else:
            body.append(f"_setattr(self,{name!r},{value})")

    if hasattr(cls, "__post_init__"):
        body.append("self.__post_init__()")

    parameters = ["self", *positional, *(["*", *keyword_only] if keyword_only else [])]
    source = f"def __init__({','.join(parameters)}):\n " + "\n ".join(body or ["pass"])
    exec(source, namespace)
    compiled: Callable[..., None] = namespace["__init__"]
    compiled.__qualname__ = f"{cls.__qualname__}.__init__"
    return compiled


def _equality_methods(names: tuple[str, ...]) -> tuple[Callable[..., Any], Callable[..., int]]:
    key: Callable[[Any], Any] = attrgetter(*names) if names else lambda _: ()

    def __eq__(self: Any, other: object) -> Any:
        return key(self) == key(other) if other.__class__ is self.__class__ else NotImplemented

    def __hash__(self: Any) -> int:
        return hash(key(self))

    return __eq__, __hash__


def _ordering_methods(names: tuple[str, ...]) -> dict[str, Callable[..., Any]]:
    """Return the methods that compare two objects of a class by their fields."""
    key: Callable[[Any], Any] = attrgetter(*names) if names else lambda _: ()

    def comparator(operator: Callable[[Any, Any], bool]) -> Callable[..., Any]:
        def compare(self: Any, other: object) -> Any:
            is_same_class = other.__class__ is self.__class__
            return operator(key(self), key(other)) if is_same_class else NotImplemented

        return compare

    return {f"__{operator.__name__}__": comparator(operator) for operator in (lt, le, gt, ge)}


def _repr(self: Any) -> str:
    items = (f"{f.name}={getattr(self, f.name)!r}" for f in dataclasses.fields(self) if f.repr)
    return f"{type(self).__qualname__}({', '.join(items)})"


def _pickle_methods(names: tuple[str, ...]) -> tuple[Callable[..., Any], Callable[..., None]]:
    """Return the methods `__getstate__` and `__setstate__`, for `pickle` and `copy`."""
    key: Callable[[Any], Any] = attrgetter(*names) if names else lambda _: ()

    def __getstate__(self: Any) -> Any:
        return key(self)

    def __setstate__(self: Any, state: Any) -> None:
        for name, value in zip(names, (state,) if len(names) == 1 else state, strict=True):
            object.__setattr__(self, name, value)

    return __getstate__, __setstate__


def _refuse_to_set(self: object, name: str, value: object) -> None:
    raise FrozenInstanceError(f"cannot assign to field {name!r}")


def _refuse_to_delete(self: object, name: str) -> None:
    raise FrozenInstanceError(f"cannot delete field {name!r}")
