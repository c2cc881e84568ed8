"""RQ jobs, with the worker running in this process."""

import os
from datetime import timedelta
from operator import add, truediv

from redis import Redis
from rq import Queue, SimpleWorker
from rq.job import Job, JobStatus
from rq.registry import FailedJobRegistry, ScheduledJobRegistry

import checks

redis = Redis.from_url(os.environ["REDIS_URL"])
queue = Queue("checks", connection=redis)


def work():
    SimpleWorker([queue], connection=redis).work(burst=True, logging_level="CRITICAL")


def a_job_has_a_result():
    job = queue.enqueue(add, 2, 3)
    work()
    assert job.return_value() == 5


def many_jobs_are_queued_at_once():
    jobs = queue.enqueue_many([Queue.prepare_data(add, (i, i)) for i in range(20)])
    work()
    assert [job.return_value() for job in jobs] == [2 * i for i in range(20)]


def a_failure_is_kept():
    job = queue.enqueue(truediv, 1, 0)
    work()
    assert job.get_status() == JobStatus.FAILED
    assert job.id in FailedJobRegistry(queue=queue)


def a_scheduled_job_waits():
    job = queue.enqueue_in(timedelta(hours=1), add, 1, 1)
    assert job.id in ScheduledJobRegistry(queue=queue)
    job.delete()
    assert not Job.exists(job.id, connection=redis)


def a_job_waits_for_another():
    first = queue.enqueue(add, 1, 2)
    second = queue.enqueue(add, 3, 4, depends_on=first)
    assert second.get_status() == JobStatus.DEFERRED
    work()
    assert second.return_value() == 7


def an_emptied_queue_has_no_jobs():
    jobs = [queue.enqueue(add, i, i) for i in range(5)]
    assert queue.empty() == 5
    assert queue.count == 0
    assert not any(Job.exists(job.id, connection=redis) for job in jobs)


def jobs_survive_the_disturbances():
    jobs = [queue.enqueue(add, 0, 0)]
    for disturb in checks.DISTURBANCES:
        disturb()
        jobs.append(queue.enqueue(add, len(jobs), 0, depends_on=jobs[-1]))
    work()
    assert [job.return_value() for job in jobs] == list(range(len(jobs)))


checks.run(
    [
        a_job_has_a_result,
        many_jobs_are_queued_at_once,
        a_failure_is_kept,
        a_scheduled_job_waits,
        a_job_waits_for_another,
        an_emptied_queue_has_no_jobs,
        jobs_survive_the_disturbances,
    ]
)
