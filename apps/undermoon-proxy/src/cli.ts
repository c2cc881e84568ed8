#!/usr/bin/env node
import { setFlagsFromString } from 'node:v8';
import { createProxyServer } from '@undermoon/proxy-core';
import { runProgram } from '@undermoon/settings/node';

import { formatLoginFlags, toProxyOptions } from './proxy-options.ts';
import { PROXY_PROGRAM } from './settings.ts';

// Few objects survive a scavenge, so GC helper threads gain nothing. When all cores are busy, waiting for them
// raises pauses from at most 2 ms to 5 ms or more.
setFlagsFromString('--no-parallel-scavenge');
// Keep the bytecode of rarely run code. Otherwise V8 recompiles it during a failover or handover, while clients are
// blocked.
setFlagsFromString('--no-flush-bytecode');

await runProgram({
  program: PROXY_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: async ({ values }, logger) => {
    let requestStop: ((reason: string) => void) | undefined;
    let fail: ((error: Error) => void) | undefined;
    const stopRequested = new Promise<string>((resolve, reject) => {
      requestStop = resolve;
      fail = reject;
    });
    const server = createProxyServer({
      ...toProxyOptions(values),
      logger,
      onShutdown: () => requestStop?.('UMCTL SHUTDOWN'),
    });
    server.on('error', (error) => fail?.(error));
    const withConsole = values.console
      ? (await import('./console.ts')).addConsole(server, values, logger)
      : null;
    const started = { server: withConsole ?? server, stopRequested };
    // An audit log on stdout is read by programs.
    if (values.upstream === null || values.audit_log_path === '-') return started;
    const login = server.requiresLogin ? formatLoginFlags(values) : '';
    const describeNextStep = (): string => `  Connect:  redis-cli -u ${server.url}${login}
  Console:  ${withConsole?.consoleUrl ?? 'add --console to see traffic, hot keys and slow commands'}`;
    return { ...started, describeNextStep };
  },
});
