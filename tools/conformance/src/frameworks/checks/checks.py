"""Runs checks one after the other and prints a line for each."""

import os
import sys
import traceback
from urllib.request import urlopen

# True if the database is sharded across several servers.
IS_SPREAD = os.environ["REDIS_URL"].endswith("/0")
# Functions that kill a host, and then add a shard. Most targets have none.
DISTURBANCES = [lambda url=url: urlopen(url).close() for url in os.environ.get("DISTURBANCE_URLS", "").split()]


def run(checks):
    """Runs each function and reports it by name. Exits with code 1 if any fails."""
    failed = 0
    for check in checks:
        name = check.__name__.replace("_", " ")
        try:
            check()
            print(f"ok: {name}", flush=True)
        except Exception:
            failed += 1
            print(f"failed: {name}\n{traceback.format_exc()}", flush=True)
    sys.exit(1 if failed else 0)
