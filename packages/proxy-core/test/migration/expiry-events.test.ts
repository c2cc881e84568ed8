import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LoopAtomicCommands } from '../../src/commands/atomic/atomic-commands.ts';
import { getReplyValue, MigrationFixture, pollUntil } from './migration-fixture.ts';

const [KEY, LATE] = ['key:3', '{key:3}late'];

test.each([
  ['Ex', (key: string): string => `__keyevent@0__:expired ${key}`],
  ['Kx', (key: string): string => `__keyspace@0__:${key} expired`],
])('with %s, an expiry that the source has not noticed is published', async (flags, toEvent) => {
  const args = ['--enable-debug-command', 'yes', '--notify-keyspace-events', flags];
  const fixture = await MigrationFixture.start(2, {}, { args });
  onTestFinished(() => fixture.stop());
  await fixture.sendMetadata(['0-16383', null]);
  await using source = await RawClient.connect(fixture.redis[0]!.address);
  await using destination = await RawClient.connect(fixture.redis[1]!.address);
  await using client = await fixture.connect(0);
  await using subscriber = await fixture.connect(0);
  await subscriber.command('PSUBSCRIBE', '__key*');
  const received = subscriber.replies(2);
  // Like a server with many keys that expire later, of which it samples only a few.
  await source.command('DEBUG', 'SET-ACTIVE-EXPIRE', '0');
  await client.command('MSET', KEY, 'x', LATE, 'x');
  // The handover starts once all keys are copied, and fails for as long as this reports a transaction.
  const handover = vi
    .spyOn(LoopAtomicCommands.prototype, 'awaitHandover')
    .mockImplementation((server, callback) => callback(server === null));
  onTestFinished(() => handover.mockRestore());
  const migration = { range: '8192-16383', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.sendMetadata(['0-8191', null], [migration]);
  const isCopied = async (): Promise<boolean> =>
    getReplyValue(await destination.command('EXISTS', KEY, LATE)) === 2;
  await pollUntil(
    async () => handover.mock.calls.some(([server]) => server !== null) && (await isCopied()),
  );

  await client.command('PEXPIRE', KEY, '200');
  await pollUntil(async () => !(await isCopied()));
  // This expiry time arrives after it has passed, which deletes the copy without an `expired` event.
  await destination.command('CLIENT', 'PAUSE', '50', 'WRITE');
  await client.command('PEXPIRE', LATE, '5');
  handover.mockRestore();
  await pollUntil(async () => (await fixture.finished(1)).length > 0);

  const events = (await received).map((message) =>
    message.type === 'array' ? message.items.slice(2).map(getReplyValue).join(' ') : message.type,
  );
  expect(events).toEqual([KEY, LATE].map(toEvent));
});
