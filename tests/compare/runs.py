"""Alternating runs on several clusters."""

import argparse
import contextlib
import pathlib
from collections.abc import Callable, Iterator

from harness import Process
from machine import Party, Run, say
from quorate import Quorate

THROUGHPUT = "operations_per_second"


def put(clients: int, wait: str) -> list[str]:
    return ["put", "--clients", str(clients), "--wait", wait]


def alternate(what: str, rounds: int, *sides: Callable[[], Run]) -> list[list[Run]]:
    """The runs of each side. The order is reversed every round, so that a drift of the machine favours no side."""
    runs: list[list[Run]] = [[] for _ in sides]
    for number in range(rounds):
        say(f"{what}: round {number + 1} of {rounds}")
        for side in sorted(range(len(sides)), reverse=number % 2 == 1):
            runs[side].append(sides[side]())
    return runs


def binaries(options: argparse.Namespace) -> dict[str, pathlib.Path]:
    return {"new": options.quorate} | ({"old": options.before} if options.before else {})


@contextlib.contextmanager
def clusters(options: argparse.Namespace, folder: pathlib.Path) -> Iterator[dict[str, Quorate]]:
    """A cluster of the `new` binary and, with --before, one of the `old` binary."""
    with contextlib.ExitStack() as stack:
        yield {age: stack.enter_context(Quorate(program, folder / age)) for age, program in binaries(options).items()}


@contextlib.contextmanager
def stable_leader(party: Party) -> Iterator[Process]:
    leader = party.leader()
    yield leader
    if party.leader() is not leader:
        raise RuntimeError(f"{party.name} changed its leader during a run, which invalidates it: use an idle machine")
