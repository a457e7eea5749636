"""What tools see of the package at run time."""

import importlib
import inspect
import pkgutil
import typing
from importlib.metadata import version
from typing import TYPE_CHECKING, Any

import quorate

if TYPE_CHECKING:
    from collections.abc import Iterator


def public_objects() -> Iterator[Any]:
    """List the public classes and functions of all public modules, with the methods and properties of the classes."""
    names = [module.name for module in pkgutil.iter_modules(quorate.__path__) if not module.name.startswith("_")]
    for module in (quorate, *(importlib.import_module(f"quorate.{name}") for name in names)):
        for exported in filter(callable, (getattr(module, name) for name in module.__all__)):
            yield exported
            for name, member in inspect.getmembers(exported) if inspect.isclass(exported) else ():
                function = member.fget if isinstance(member, property) else getattr(member, "__func__", member)
                if inspect.isfunction(function) and (name.endswith("__") or not name.startswith("_")):
                    yield function


def test_type_hints_resolve() -> None:
    hints = {each: typing.get_type_hints(each) for each in public_objects()}
    assert hints[quorate.Ledger.get]["return"] is quorate.Entry
    assert hints[quorate.aio.Client.ledger]["return"] is quorate.aio.Ledger


def test_the_version_is_that_of_the_distribution() -> None:
    assert quorate.__version__ == version("quorate")
