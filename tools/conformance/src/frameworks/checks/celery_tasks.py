"""Celery with Redis as broker and as result backend. The worker runs in a thread of this process."""

import os

from celery import Celery, chain, chord, group
from celery.contrib.testing.worker import start_worker

import checks

URL = os.environ["REDIS_URL"]
PATIENCE = 60

app = Celery("checks", broker=URL, backend=URL)
if checks.IS_SPREAD:
    # Celery's scripts use several keys, which must be on the same server.
    app.conf.broker_transport_options = {"global_keyprefix": "{celery}"}
    app.conf.result_backend_transport_options = {"global_keyprefix": "{celery}"}


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def fail():
    raise ValueError("as it should")


def a_task_has_a_result():
    assert add.delay(2, 3).get(timeout=PATIENCE) == 5


def a_group_has_all_results():
    results = group(add.s(i, i) for i in range(20)).apply_async()
    assert results.get(timeout=PATIENCE) == [2 * i for i in range(20)]


def a_chain_passes_results_on():
    assert chain(add.s(1, 2), add.s(3), add.s(4)).apply_async().get(timeout=PATIENCE) == 10


def a_chord_gathers_results():
    result = chord(add.s(i, 1) for i in range(10))(total.s())
    assert result.get(timeout=PATIENCE) == 55


def a_task_waits_for_its_time():
    assert add.apply_async((1, 1), countdown=1).get(timeout=PATIENCE) == 2


def a_failure_is_told():
    result = fail.delay()
    assert isinstance(result.get(timeout=PATIENCE, propagate=False), ValueError)
    result.forget()


def a_worker_answers_ping():
    assert app.control.ping(timeout=10)


with start_worker(app, pool="threads", concurrency=4, perform_ping_check=False, shutdown_timeout=60):
    checks.run(
        [
            a_task_has_a_result,
            a_group_has_all_results,
            a_chain_passes_results_on,
            a_chord_gathers_results,
            a_task_waits_for_its_time,
            a_failure_is_told,
            a_worker_answers_ping,
        ]
    )
