import { setTimeout as delay } from 'node:timers/promises';
import { RawClient, type RedisServer, type RunningProgram } from '@undermoon/testkit';
import type { ConsolePage } from './console-page.ts';

interface Testbed {
  readonly redis: RedisServer;
  readonly proxy: RunningProgram;
  readonly address: string;
  readonly token: string;
  readonly view: ConsolePage;
}

const HOSTILE_KEY = '<img src=x onerror=alert(1)>';

/** The scenarios of `undermoon-proxy --console`, in order. */
export const UPSTREAM_SCENARIOS: Record<string, (testbed: Testbed) => Promise<void>> = {
  'upstream: after the login, an unused proxy says how to connect': async ({
    view,
    token,
    address,
  }) => {
    await view.signIn('wrong');
    await view.page.getByText('The proxy rejected this token').waitFor();
    await view.signIn(token);
    await view.page.getByText(`redis-cli -u redis://${address}`).waitFor();
    await view.assertAccessible();
    await view.show('Hot keys');
    await view.page.getByText('No hot keys').waitFor();
  },

  'upstream: traffic and hot keys appear': async ({ view, address }) => {
    const stop = new AbortController();
    const traffic = sendTraffic(address, stop.signal);
    try {
      await view.page.getByRole('cell', { name: HOSTILE_KEY }).waitFor();
      await view.assertAccessible();
      await view.show('Traffic');
      await view.page.getByRole('cell', { name: 'INCR', exact: true }).waitFor();
      await view.page.getByText('No commands have passed').waitFor({ state: 'detached' });
      await view.assertAccessible();
    } finally {
      stop.abort();
      await traffic;
    }
  },

  'upstream: the slow log has the commands of direct clients': async ({ view, redis }) => {
    const client = await RawClient.connect(redis.address);
    await client.command('EVAL', 'for i = 1, 3e7 do end', '1', 'report:daily');
    await client.close();
    await view.show('Slow log');
    await view.page.getByRole('cell', { name: 'report:daily' }).waitFor();
    await view.assertAccessible();
  },

  'upstream: a frozen or dead server and a stopped proxy are reported': async ({
    view,
    redis,
    proxy,
  }) => {
    await view.show('Traffic');
    for (const signal of ['SIGSTOP', 'SIGKILL'] as const) {
      await redis.kill(signal);
      await view.page.getByRole('alert').getByText(`cannot reach ${redis.address}`).waitFor();
      await redis.restart();
      await view.page.getByText('Connected', { exact: true }).waitFor();
    }
    proxy.kill('SIGTERM');
    await view.page.getByRole('alert').getByText('The proxy did not respond').waitFor();
  },
};

async function sendTraffic(address: string, signal: AbortSignal): Promise<void> {
  const client = await RawClient.connect(address);
  for (let round = 0; !signal.aborted; round++) {
    const reads = Array.from({ length: 8 }, (_, i) =>
      client.command('GET', `product:${round % (i + 1)}`),
    );
    await Promise.all([
      ...reads,
      client.command('INCR', `product:${round % 8}`),
      client.command('INCR', HOSTILE_KEY),
    ]);
    await delay(10);
  }
  await client.close();
}
