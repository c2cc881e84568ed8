"""Django's cache in Redis."""

import os

import django
from django.conf import settings

settings.configure(
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache",
            "LOCATION": os.environ["REDIS_URL"],
        }
    }
)
django.setup()

from django.core.cache import cache  # noqa: E402

import checks  # noqa: E402

VALUES = {f"key:{i}": {"number": i} for i in range(100)}


def many_keys_are_set_read_and_deleted():
    assert cache.set_many(VALUES, timeout=60) == []
    assert cache.get_many(VALUES) == VALUES
    cache.delete_many(list(VALUES)[:50])
    assert len(cache.get_many(VALUES)) == 50


def counters_count():
    cache.set("counter", 1)
    assert cache.incr("counter", 5) == 6
    assert cache.decr("counter") == 5


def what_is_there_is_not_added_again():
    assert cache.add("once", 1, timeout=60)
    assert not cache.add("once", 2)
    assert cache.get_or_set("once", 3) == 1


def touch_changes_the_time_to_live():
    cache.set("touched", 1, timeout=60)
    assert cache.touch("touched", 0)
    assert cache.get("touched") is None


def clear_removes_all_keys():
    cache.set_many(VALUES)
    cache.clear()
    assert cache.get_many(VALUES) == {}


checks.run(
    [
        many_keys_are_set_read_and_deleted,
        counters_count,
        what_is_there_is_not_added_again,
        touch_changes_the_time_to_live,
        clear_removes_all_keys,
    ]
)
