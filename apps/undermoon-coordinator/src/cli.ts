#!/usr/bin/env node
import { createCoordinator } from '@undermoon/failover';
import { runProgram } from '@undermoon/settings/node';

import { toCoordinatorOptions } from './coordinator-options.ts';
import { COORDINATOR_PROGRAM } from './settings.ts';

await runProgram({
  program: COORDINATOR_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger, version) => ({
    server: createCoordinator({ ...toCoordinatorOptions(values), version, logger }),
  }),
});
