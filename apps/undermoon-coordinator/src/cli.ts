#!/usr/bin/env node
import { COORDINATOR_OPTIONS, createCoordinator } from '@undermoon/failover';
import { toOptions, toTlsOptions } from '@undermoon/settings';
import { runProgram } from '@undermoon/settings/node';

import { COORDINATOR_PROGRAM } from './settings.ts';

await runProgram({
  program: COORDINATOR_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger, version) => ({
    server: createCoordinator({
      ...toOptions(COORDINATOR_OPTIONS, values),
      proxyTimeoutMs: values.proxy_timeout * 1000,
      tls: toTlsOptions(values),
      version,
      logger,
    }),
  }),
});
