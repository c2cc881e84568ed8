#!/usr/bin/env node
import { createBroker } from '@undermoon/broker-core';
import { runProgram } from '@undermoon/settings/node';

import { toBrokerOptions } from './broker-options.ts';
import { BROKER_PROGRAM } from './settings.ts';

await runProgram({
  program: BROKER_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger) => ({
    server: createBroker({ ...toBrokerOptions(values), logger }),
  }),
});
