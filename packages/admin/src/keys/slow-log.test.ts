import type { BrokerClient } from '@undermoon/broker-api/client';
import { expect, test } from 'vitest';

import { getSlowLog } from './slow-log.ts';

const ENTRY = { proxy: 'a:1', id: 1, durationUs: 1, client: '', clientName: '', user: '' };

function fetchWith(proxyCount: number) {
  const entries = [{ ...ENTRY, second: 2, args: ['\x1b\xff'] }];
  const failures = [{ proxy: 'b:1', reason: 'down\x1b' }];
  const broker = { call: async () => ({ entries, failures, proxyCount }) };
  return getSlowLog({ broker: broker as unknown as BrokerClient, cluster: 'demo' });
}

test('escapes what the broker returns', async () => {
  expect(await fetchWith(2)).toEqual({
    entries: [{ ...ENTRY, atMs: 2000, args: ['\\x1b\\xff'] }],
    failures: [{ proxy: 'b:1', reason: 'down?' }],
  });
});

test('fails if no proxy has replied', async () => {
  await expect(fetchWith(1)).rejects.toMatchObject({ code: 'REFUSED' });
});
