#!/usr/bin/env node
import { createBrokerMonitor } from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { BROKER_OPTIONS } from '@undermoon/broker-core/internal';
import { createConsole } from '@undermoon/console';
import { toOptions, toTlsOptions } from '@undermoon/settings';
import { runProgram } from '@undermoon/settings/node';

import { BROKER_PROGRAM } from './settings.ts';
import { selectStorage } from './storage-choice.ts';

await runProgram({
  program: BROKER_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger) => ({
    server: createBroker({
      ...toOptions(BROKER_OPTIONS, values),
      ...(values.console ? { console: createConsole() } : { monitor: createBrokerMonitor() }),
      tls: toTlsOptions(values),
      storage: selectStorage(values, logger),
      logger,
    }),
  }),
});
