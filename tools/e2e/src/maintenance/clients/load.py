"""Load for `pnpm e2e maintenance` with redis-py. See load-process.ts for the line protocol."""
import itertools
import os
import sys
import threading
import time

import redis

WORKERS = 2
KEYS = 16


def check(client, key, value, counts):
    pipelined = client.pipeline(transaction=False).set(key, value).get(key).execute()[1]
    read = client.get(key)
    assert pipelined == read == value, f'wrong value: wrote {value}, read {pipelined} and {read}'
    count = client.incr(f'{key}:count')
    assert count == counts.get(key, count - 1) + 1, f'wrong value: INCR went from {counts[key]} to {count}'
    counts[key] = count


def work(client, name, worker):
    counts = {}
    for number in itertools.count():
        key = f'py:{name}:{worker}:{number % KEYS}'
        try:
            check(client, key, str(number).encode(), counts)
            result = 'ok'
        except Exception as error:
            counts.pop(key, None)
            result = f'failed {type(error).__name__}: {str(error)!r}'
        os.write(1, f'{name} {result}\n'.encode())
        time.sleep(0.02)


for line in sys.stdin:
    name, address = line.split()
    host, port = address.split(':')
    shared = None if name == 'cluster' else redis.Redis(host=host, port=int(port))
    for worker in range(WORKERS):
        # A cluster pipeline routes its commands one by one. If another thread reloads the slot map in between, SET and
        # GET go to different nodes, which no server can prevent. So each thread has its own cluster client.
        client = shared or redis.RedisCluster(host=host, port=int(port))
        threading.Thread(target=work, args=(client, name, worker), daemon=True).start()
