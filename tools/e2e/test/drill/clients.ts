import { setTimeout as wait } from 'node:timers/promises';
import { BackgroundClients, ClusterClient, RawClient, until } from '@undermoon/testkit';
import { expect } from 'vitest';
import { CLUSTER, KEY, type Site, WAIT } from './site.ts';

/** Repeats an action with pauses in between. Disposing it rejects if the action has failed. */
export function repeat(pauseMs: number, action: () => Promise<unknown>): AsyncDisposable {
  const stop = new AbortController();
  const running = (async () => {
    while (!stop.signal.aborted) await action().then(() => wait(pauseMs));
  })();
  running.catch(() => undefined);
  return {
    [Symbol.asyncDispose]: () => {
      stop.abort();
      return running;
    },
  };
}

/** Creates a user, and connects as that user to the proxy that serves `KEY`. */
export async function connectAs(site: Site, user: string, ...rules: string[]): Promise<RawClient> {
  const argv = ['user', 'set', CLUSTER, user, 'on', 'nopass', ...rules];
  expect(await site.runCli(argv, 'admin')).toMatchObject({ code: 0 });
  const client = await RawClient.connect((await site.locate()).host.proxy.address);
  expect(await client.command('AUTH', user, 'any')).toMatchObject({ value: 'OK' });
  return client;
}

/** Sends a command to the cluster until it succeeds, and returns the reply as text. */
export async function send(site: Site, ...args: readonly string[]): Promise<unknown> {
  const seeds = site.hosts.map(({ proxy }) => proxy.address);
  const client = new ClusterClient({ seeds, timeoutMs: 5000 });
  try {
    const probe = async () => [await client.send(KEY, args)];
    return (await until(`${args[0]} succeeds`, probe, WAIT))[0];
  } finally {
    await client.close();
  }
}

/** Starts `BackgroundClients`. Disposing them rejects if a proxy has frozen. */
export function startBackgroundClients({ hosts }: Site): AsyncDisposable {
  const clients = new BackgroundClients(() =>
    hosts.flatMap(({ proxy: { program, address }, standaloneAddress }) =>
      program ? [{ pid: program.pid, exited: program.ended, address, standaloneAddress }] : [],
    ),
  );
  return { [Symbol.asyncDispose]: () => clients.stop() };
}
