// What a change of the prefix rules does to a transaction that began before it.
import { expect, test } from 'vitest';
import { A, REPLICATED, useFourShards } from './four-shards.ts';
import { TWO_EACH } from './shards.ts';

const { start } = useFourShards();

test('a transaction fails only if it has queued a moving key', async () => {
  const shards = await start();
  const cases = [
    [0, `SET ${A} x`],
    [0, `SORT other STORE ${A}`],
    [0, `SET other ${A}`],
    [1, `SET ${A} x`],
  ] as const;
  const clients = await Promise.all(
    cases.map(async ([database, line]) => {
      const client = await shards.connect(0);
      const replies = await client.query(`SELECT ${database}`, 'MULTI', line);
      expect(replies).toEqual(['OK', 'OK', 'QUEUED']);
      return client;
    }),
  );
  const change: [string, string] = ['key_prefix_change', '1:pausing:key:*'];
  await shards.sendMetadata(TWO_EACH, { config: [...REPLICATED.config, change] });
  const aborted: unknown = expect.stringMatching(/^EXECABORT/);
  const replies = await Promise.all(clients.map((client) => client.query('EXEC')));
  expect(replies.flat()).toEqual([aborted, aborted, '[OK]', '[OK]']);
});
