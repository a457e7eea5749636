"""Maintains a hardened cluster with everything attached, in a seeded order of tasks (docs/reliability.md).

QUORATE_SEEDS lists the seeds, separated by spaces. A seed fixes the order and the choices within each task.
"""

import os
import time
from random import Random

import pytest

from second_year.checks import check_everything
from second_year.machines import Site
from second_year.maintenance import replace_every_node, rotate_every_key, rotate_the_authority, run_retention
from second_year.restore import destroy_and_restore
from second_year.services import Services
from second_year.work import Work

TASKS = [replace_every_node, rotate_the_authority, rotate_every_key, run_retention, destroy_and_restore]


@pytest.mark.parametrize("seed", [int(seed) for seed in os.environ.get("QUORATE_SEEDS", "1").split()])
def test_the_second_year(tmp_path, seed):
    random, started = Random(seed), time.monotonic()
    order = random.sample(TASKS, len(TASKS))
    print(f"\nseed {seed}: {', '.join(task.__name__ for task in order)}; the logs are in {tmp_path}")
    with Site(tmp_path) as site:
        site.create()
        services = Services(site)
        work = Work(site, services)
        work.do_round()
        check_everything(work)
        for task in order:
            print(f"{time.monotonic() - started:4.0f} s: {task.__name__}")
            task(work, random)
            work.do_round()
            check_everything(work)
