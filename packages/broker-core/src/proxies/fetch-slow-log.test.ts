import type { StoredCluster } from '@undermoon/broker-api';
import { encodeSlowEntries, parseSlowEntries, type SlowEntry } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { fetchSlowLog } from './fetch-slow-log.ts';

const ENTRY = { id: 7, durationUs: 1, client: '', clientName: '', user: '' };
const LONG = 'b'.repeat(1000);
const LOGS: Readonly<Record<string, readonly SlowEntry[]>> = {
  'a:1': [3, 1].map((second) => ({ ...ENTRY, second, args: ['wrapped'], redactedArgs: ['x'] })),
  'b:1': [{ ...ENTRY, second: 2, args: [LONG], user: 'app' }],
  'c:1': [{ ...ENTRY, second: 1e13, args: [] }],
};

function fetchAs(showsValues: boolean) {
  const cluster = { name: 'demo', proxies: [...Object.keys(LOGS), 'd:1'] };
  return fetchSlowLog(
    cluster as unknown as StoredCluster,
    { count: 2, showsValues },
    async (proxy, _cluster, [, , subcommand, json = '']) => {
      const log = LOGS[proxy];
      if (log === undefined) return { reply: null, failure: 'down' };
      if (subcommand === 'ENTRIES') return { reply: encodeSlowEntries(log), failure: null };
      const asked = parseSlowEntries(json);
      const own = { user: 'shop', args: ['SET', 'k', 'v'], redactedArgs: ['SET', 'k'] };
      const found = asked.ok && proxy === 'b:1' ? asked.value : [];
      return { reply: encodeSlowEntries(found.map((one) => ({ ...one, ...own }))), failure: null };
    },
  );
}

test('joins the newest entries with their callers, and names the proxies that are missing', async () => {
  expect(await fetchAs(true)).toEqual({
    entries: [
      { ...ENTRY, proxy: 'a:1', second: 3, user: 'shop', args: ['SET', 'k', 'v'] },
      { ...ENTRY, proxy: 'b:1', second: 2, user: 'app', args: [LONG.slice(0, 256)] },
    ],
    failures: [
      { proxy: 'c:1', reason: 'its slow log is malformed' },
      { proxy: 'd:1', reason: 'down' },
    ],
    proxyCount: 4,
  });
});

test('hides values, and the entire command if a proxy does not say which they are', async () => {
  const { entries } = await fetchAs(false);
  expect(entries.map(({ args }) => args)).toEqual([['SET', 'k'], ['(redacted)']]);
});
