"""Query caching with django-cacheops."""

import os

import django
from django.conf import settings

settings.configure(
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "cacheops"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHEOPS_REDIS=os.environ["REDIS_URL"],
    CACHEOPS={"auth.group": {"ops": "all", "timeout": 600}},
)
django.setup()

from cacheops import invalidate_all, invalidate_model  # noqa: E402
from django.contrib.auth.models import Group  # noqa: E402
from django.core.management import call_command  # noqa: E402
from django.db import connection  # noqa: E402
from django.test.utils import CaptureQueriesContext  # noqa: E402

import checks  # noqa: E402

call_command("migrate", verbosity=0)
GROUPS = [Group.objects.create(name=f"group {i}") for i in range(20)]


def count_misses():
    with CaptureQueriesContext(connection) as queries:
        for group in GROUPS:
            assert Group.objects.cache(lock=True).get(pk=group.pk).name == group.name
    return len(queries)


def queries_are_cached():
    assert count_misses() == len(GROUPS)
    assert count_misses() == 0


def saving_invalidates_one_object():
    GROUPS[0].name = "renamed"
    GROUPS[0].save()
    assert count_misses() == 1


def a_model_or_everything_is_invalidated():
    invalidate_model(Group)
    assert count_misses() == len(GROUPS)
    invalidate_all()
    assert count_misses() == len(GROUPS)


def the_cache_survives_the_disturbances():
    for disturb in checks.DISTURBANCES:
        disturb()
        assert count_misses() == 0
        GROUPS[1].name += "!"
        GROUPS[1].save()
        assert count_misses() == 1


checks.run(
    [
        queries_are_cached,
        saving_invalidates_one_object,
        a_model_or_everything_is_invalidated,
        the_cache_survives_the_disturbances,
    ]
)
