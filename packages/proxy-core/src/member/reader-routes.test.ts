import { parseNodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test, vi } from 'vitest';
import { EMPTY_TABLE } from '../routing/routing-table.ts';
import type { Connector } from '../sockets/connector.ts';
import { ReaderRoutes } from './reader-routes.ts';

/** Returns a proxy's reply to UMCTL INSYNC, with its port number as its only slot. */
function createReply(address: string): unknown {
  const items = [`${address.split(':')[1]}`, 'replica:1'].map((text) => ({
    type: 'bulk',
    value: Buffer.from(text),
  }));
  return { ok: true, value: { type: 'array', items: [{ type: 'array', items }] } };
}

test('applies the replies of all proxies in one change, without waiting for a silent one', async () => {
  const timers: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    after(_delayMs, callback) {
      timers.push(callback);
      return () => undefined;
    },
  };
  const peers = {
    createClient: ({ address }: { address: string }) => ({
      call: () => (address === 'peer:1' ? new Promise(() => undefined) : createReply(address)),
    }),
  } as unknown as Connector;
  const onChange = vi.fn<() => void>();
  const routes = new ReaderRoutes(
    { clock, peers, announceAddress: parseNodeAddress('self:0')! },
    onChange,
  );
  const localNodes = [1, 2, 3].map((port) => parseNodeAddress(`peer:${port}`)!);
  const table = { ...EMPTY_TABLE, localNodes, isSpare: true };
  routes.useTable(table);

  for (const poll of timers.splice(0)) poll();
  await expect.poll(() => routes.useTable(table)).toHaveLength(3);
  for (const callback of timers.splice(0)) callback();

  expect(onChange).toHaveBeenCalledTimes(1);
  expect(routes.useTable(table).map(({ slots }) => slots)).toEqual([[[0, 0]], [[2, 2]], [[3, 3]]]);
});
