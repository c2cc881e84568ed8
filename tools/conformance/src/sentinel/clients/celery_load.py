import os
import ssl

import celery
from load import CA_FILE, DATABASE, MASTER_NAME, PASSWORD, SENTINEL_OPTIONS, SENTINELS, TIMEOUTS, report, run_load

login = f":{PASSWORD}@" if PASSWORD else ""
url = ";".join(f"sentinel://{login}{address}/{DATABASE}" for address in SENTINELS)
options = {"master_name": MASTER_NAME, "sentinel_kwargs": SENTINEL_OPTIONS}

app = celery.Celery(broker=url, backend=url)
# By default, a task that a worker had reserved before it lost its server runs an hour later.
redelivery = {"visibility_timeout": 5, "unacked_restore_interval": 1}
app.conf.broker_transport_options = {**options, **redelivery, **TIMEOUTS}
if TIMEOUTS:
    # The worker does not apply socket_timeout to BRPOP.
    app.conf.broker_transport_options["health_check_interval"] = 2
app.conf.result_backend_transport_options = options
app.conf.update({f"redis_{name}": seconds for name, seconds in TIMEOUTS.items()})
if CA_FILE:
    tls = {"ssl_ca_certs": CA_FILE, "ssl_cert_reqs": ssl.CERT_REQUIRED}
    app.conf.broker_use_ssl = app.conf.redis_backend_use_ssl = tls


@app.task(name="work")
def work(number):
    report(f"done {number}")


if os.fork() == 0:
    run_load(celery.__version__, lambda key, number: work.delay(number))
# Celery 5.7 exits with an AttributeError if it cannot give back its reserved tasks. Restart it, as a service manager does.
while (pid := os.fork()) != 0:
    os.waitpid(pid, 0)
    report("failed the worker exited")
app.worker_main(["--quiet", "worker", "--concurrency=1", "--loglevel=warning"])
