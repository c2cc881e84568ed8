import type { BrokerClient, ProxyUserStatus } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { deleteUser } from './users.ts';

it('keeps waiting for a proxy that misses some polls, but not for one that is down', async () => {
  const states = Array.from({ length: 6 }, (): ProxyUserStatus['state'][] => [
    'behind',
    'unreachable',
  ]).flat();
  const down = { address: 'down:1', state: 'unreachable' };
  const broker = {
    deleteUser: () => Promise.resolve({ version: 1 }),
    userStatus: () => {
      const slow = { address: 'slow:1', state: states.shift() ?? 'current' };
      return Promise.resolve({ version: 1, proxies: [down, slow] });
    },
  } as unknown as BrokerClient;
  const result = await deleteUser({ broker, cluster: 'demo', user: 'app', timeoutMs: 600_000 });
  expect(result).toEqual({ pending: [down] });
});
