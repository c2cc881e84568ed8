import os

import redis
from load import DATABASE, MASTER_NAME, PASSWORD, SENTINEL_OPTIONS, SENTINELS, TIMEOUTS, TLS, run_load

if "CLUSTER" in os.environ:
    host, port = os.environ["CLUSTER"].split(":")
    client = redis.RedisCluster(host, int(port), password=PASSWORD, **TLS)
else:
    addresses = [(host, int(port)) for host, port in (address.split(":") for address in SENTINELS)]
    sentinel = redis.Sentinel(addresses, sentinel_kwargs=SENTINEL_OPTIONS)
    # No `retry`: redis-py resends a command to the same address, without asking a Sentinel.
    client = sentinel.master_for(MASTER_NAME, db=DATABASE, password=PASSWORD, **TLS, **TIMEOUTS)
run_load(redis.__version__, client.rpush)
