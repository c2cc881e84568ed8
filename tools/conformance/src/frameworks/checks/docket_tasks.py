"""Docket tasks with default settings, with the worker running in this process."""

import asyncio
import os
from datetime import datetime, timedelta, timezone

from docket import Docket, Worker

import checks

seen = []


async def record(value: int) -> None:
    seen.append(value)


async def add(docket, values, delay=None):
    when = delay and datetime.now(timezone.utc) + delay
    for value in values:
        await docket.add(record, when=when)(value)


def work(prepare):
    """Runs `prepare` and then a worker, and returns the values that were recorded."""

    async def main():
        async with Docket(url=os.environ["REDIS_URL"]) as docket:
            await prepare(docket)
            docket.register(record)
            async with Worker(docket) as worker:
                await worker.run_until_finished()

    seen.clear()
    asyncio.run(main())
    return sorted(seen)


def tasks_run():
    assert work(lambda docket: add(docket, range(20))) == list(range(20))


def scheduled_tasks_run():
    assert work(lambda docket: add(docket, range(50), timedelta(seconds=1))) == list(range(50))


def tasks_survive_the_disturbances():
    async def prepare(docket):
        await add(docket, range(100), timedelta(seconds=1))
        for step, disturb in enumerate(checks.DISTURBANCES, 1):
            await asyncio.to_thread(disturb)
            await add(docket, range(100 * step, 100 * step + 100))

    assert work(prepare) == list(range(100 + 100 * len(checks.DISTURBANCES)))


checks.run([tasks_run, scheduled_tasks_run, tasks_survive_the_disturbances])
