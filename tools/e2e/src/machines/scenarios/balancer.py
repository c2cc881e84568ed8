"""Load for balancer.ts, with the line protocol of load-process.ts. It exits if an acknowledged write is lost."""
import itertools
import os
import sys
import threading
import time

import redis

KEYS = 16
password, ca = sys.argv[1:]


def work(name, host, port):
    client = redis.Redis(
        host, int(port), password=password, ssl=True, ssl_ca_data=ca, ssl_cert_reqs='required', ssl_check_hostname=True
    )
    acknowledged = {}
    for number in itertools.count():
        key = f'balancer:{name}:{number % KEYS}'
        try:
            # Each write checks the one before it. A greater value is from a retry, or from a write that seemed to fail.
            previous = int(client.set(key, number, get=True) or -1)
            if previous < acknowledged.get(key, -1):
                os.write(2, f'lost a write: {key} is {previous}, not {acknowledged[key]}\n'.encode())
                os._exit(1)
            acknowledged[key] = number
            result = 'ok'
        except redis.RedisError as error:
            result = f'failed {type(error).__name__}: {str(error)!r}'
        os.write(1, f'{name} {result}\n'.encode())
        if name == 'reconnecting':
            client.connection_pool.disconnect()
        time.sleep(0.05)


for line in sys.stdin:
    name, address = line.split()
    threading.Thread(target=work, args=(name, *address.split(':')), daemon=True).start()
