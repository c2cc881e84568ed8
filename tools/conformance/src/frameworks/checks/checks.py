"""Runs checks one after the other and prints a line for each."""

import os
import sys
import traceback

# Whether the keys of the database are at several servers. All others are at one.
IS_SPREAD = os.environ["REDIS_URL"].endswith("/0")


def run(checks):
    """`checks`: functions, whose names tell what they check. Ends the process with 1 if one of them fails."""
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
