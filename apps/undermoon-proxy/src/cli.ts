#!/usr/bin/env node
import { setFlagsFromString } from 'node:v8';
import { createProxyServer } from '@undermoon/proxy-core';
import { runProgram } from '@undermoon/settings/node';

import { proxyOptionsOf } from './proxy-options.ts';
import { PROXY_PROGRAM } from './settings.ts';

// A proxy leaves next to nothing for the garbage collector to move, so helpers gain nothing. Where all cores are busy, the
// event loop waits for them: 5 ms and more instead of 2 at most.
setFlagsFromString('--no-parallel-scavenge');
// Otherwise code that has not run for a while is compiled anew when it is needed: at a failover or a hand-over, while clients wait.
setFlagsFromString('--no-flush-bytecode');

await runProgram({
  program: PROXY_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger) => {
    let askForStop: ((reason: string) => void) | undefined;
    let fail: ((error: Error) => void) | undefined;
    const stopRequested = new Promise<string>((resolve, reject) => {
      askForStop = resolve;
      fail = reject;
    });
    const server = createProxyServer({
      ...proxyOptionsOf(values),
      logger,
      onShutdown: () => askForStop?.('UMCTL SHUTDOWN'),
      onFailure: (error) => fail?.(error),
    });
    return { server, stopRequested };
  },
});
