import redis
from load import DATABASE, MASTER_NAME, PASSWORD, SENTINEL_OPTIONS, SENTINELS, TIMEOUTS, TLS, run_load
from redis.backoff import ConstantBackoff
from redis.retry import Retry

addresses = [(host, int(port)) for host, port in (address.split(":") for address in SENTINELS)]
sentinel = redis.Sentinel(addresses, sentinel_kwargs=SENTINEL_OPTIONS)
# Unlike redis.Redis(), master_for() does not retry by default.
retry = Retry(ConstantBackoff(0.3), 3)
client = sentinel.master_for(MASTER_NAME, db=DATABASE, password=PASSWORD, retry=retry, **TLS, **TIMEOUTS)
run_load(redis.__version__, client.rpush)
