#!/usr/bin/env node
import { createCoordinator, FailoverError } from '@undermoon/failover';
import { COORDINATOR_OPTIONS } from '@undermoon/failover/internal';
import { toOptions, toTlsOptions } from '@undermoon/settings';
import { runProgram } from '@undermoon/settings/node';

import { COORDINATOR_PROGRAM } from './settings.ts';

await runProgram({
  program: COORDINATOR_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger, version) => {
    // The operator of undermoon 0.6 starts coordinators this way, and expects to send them the list later.
    if (values.broker_address.length === 0) {
      const message =
        'broker_address is empty, and cannot be changed at runtime. Set it to the addresses of the brokers';
      throw new FailoverError('INVALID_OPTION', message);
    }
    if (values.address !== null) {
      logger.warn({}, 'address opens no port in this version; health checks use metrics_address');
    }
    const coordinator = createCoordinator({
      ...toOptions(COORDINATOR_OPTIONS, {
        ...values,
        reporter_id: values.reporter_id ?? values.address,
      }),
      proxyTimeoutMs: values.proxy_timeout * 1000,
      tls: toTlsOptions(values),
      version,
      logger,
    });
    return {
      server: {
        get address() {
          return coordinator.metricsAddress ?? values.metrics_address;
        },
        listen: () => coordinator.listen(),
        close: (options) => coordinator.close(options),
        destroy: (reason) => coordinator.destroy(reason),
      },
    };
  },
});
