"""dramatiq actors with default settings, with the worker running in this process."""

import os

import dramatiq
from dramatiq.brokers.redis import RedisBroker

import checks

broker = RedisBroker(url=os.environ["REDIS_URL"])
dramatiq.set_broker(broker)
seen = []


@dramatiq.actor(max_retries=1, min_backoff=10, max_backoff=20)
def record(value):
    seen.append(value)
    if value == "fails":
        raise ValueError(value)


def work():
    seen.clear()
    worker = dramatiq.Worker(broker, worker_timeout=100)
    worker.start()
    try:
        broker.join(record.queue_name, timeout=60_000)
        worker.join()
    finally:
        worker.stop()
    return sorted(seen)


def messages_are_processed():
    for i in range(20):
        record.send(i)
    assert work() == list(range(20))


def a_delayed_message_is_processed():
    record.send_with_options(args=("later",), delay=50)
    assert work() == ["later"]


def a_failure_is_retried():
    record.send("fails")
    assert work() == ["fails", "fails"]


def messages_survive_the_disturbances():
    record.send(0)
    for step, disturb in enumerate(checks.DISTURBANCES, 1):
        disturb()
        record.send(step)
    assert work() == list(range(1 + len(checks.DISTURBANCES)))


checks.run(
    [messages_are_processed, a_delayed_message_is_processed, a_failure_is_retried, messages_survive_the_disturbances]
)
