import { encodeCommand } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { DestinationWriter } from '../src/destination/destination-writer.ts';
import { ServerLink } from '../src/protocol/server-link.ts';
import { DEFAULT_TRANSFER_LIMITS } from '../src/transfer-types.ts';
import { WriteTranslator } from '../src/destination/write-translator.ts';

it('distrusts the multi-key writes that were in flight when a write failed', async () => {
  await using server = await startRedis();
  const link = new ServerLink({
    ...DEFAULT_TRANSFER_LIMITS,
    server: { address: server.address },
    name: 'test',
    clock: systemClock,
    onDown: () => undefined,
  });
  onTestFinished(() => link.destroy());
  await link.open();
  const failed: (readonly string[])[] = [];
  const writer = new DestinationWriter(
    link,
    {
      onFailed: (keys) => failed.push(keys),
      onRejected: (reason) => expect.unreachable(reason),
      onProgress: () => undefined,
    },
    new WriteTranslator(),
  );
  const forward = (command: string, ...keys: string[]): void =>
    writer.forward(encodeCommand(command.split(' ')), keys, false);

  // COPY succeeds, but spreads the wrong value of "a" to "b".
  forward('SET a stale', 'a');
  forward('INCR a', 'a');
  forward('COPY a b', 'a', 'b');
  forward('SET c 1', 'c');
  await link.call(['PING']);
  forward('COPY c d', 'c', 'd');
  await link.call(['PING']);
  expect(failed).toEqual([['a'], ['a', 'b']]);
});
