"""What the Python clients share. client-process.ts describes the environment and the output."""
import itertools
import os
import time

SENTINELS = os.environ["SENTINELS"].split(",")
MASTER_NAME = os.environ["MASTER_NAME"]
DATABASE = int(os.environ["DATABASE"])
PASSWORD = os.environ.get("PASSWORD")
CA_FILE = os.environ.get("CA_FILE")

TLS = {"ssl": True, "ssl_ca_certs": CA_FILE} if CA_FILE else {}
TIMEOUTS = {"socket_connect_timeout": 1, "socket_timeout": 3} if "TIMEOUTS" in os.environ else {}
# Celery asks a silent Sentinel again for each of its many connection pools.
SENTINEL_OPTIONS = {"password": os.environ.get("SENTINEL_PASSWORD"), **TLS, **dict.fromkeys(TIMEOUTS, 0.5)}


def report(line):
    os.write(1, f"{line}\n".encode())


def run_load(version, write):
    report(f"version {version}")
    for number in itertools.count():
        try:
            write(f"{os.environ['KEY_PREFIX']}{{{'abc'[number % 3]}}}", number)
            report(f"acknowledged {number}")
        except Exception as error:
            report(f"failed {type(error).__name__}: {error}")
        time.sleep(0.1)
