import { expect, it, onTestFinished } from 'vitest';
import { MigrationFixture, getReplyValue, pollUntil } from './migration-fixture.ts';

/** A key in the second half of the slots. */
const KEY = '{a}index';
const MEMBERS = 200;
const MOVE = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
/** Replaces the first member with one that sorts last. The removal cannot be replayed. */
const ROTATE = `
redis.call('ZREMRANGEBYLEX', KEYS[1], '-', '[' .. redis.call('ZRANGE', KEYS[1], 0, 0)[1])
return redis.call('ZADD', KEYS[1], 0, ARGV[1])`;

const getMember = (index: number): string => `${index}`.padStart(9, '0').padEnd(10_000);

it('stalls on a deferred value until clients may be blocked for it', async () => {
  // The writer shares the proxy's event loop, so it cannot fall idle while the value is copied.
  const fixture = await MigrationFixture.start(2, { threads: 1 });
  onTestFinished(() => fixture.stop());
  fixture.config = ['migration_max_blocking_time', '0'];
  await fixture.sendMetadata(['0-16383', null]);
  await using client = await fixture.connect(0);
  let count = 0;
  while (count < MEMBERS) await client.command('ZADD', KEY, '0', getMember(count++));
  const writeUntilMoved = async (): Promise<unknown> => {
    for (; ; count++) {
      const reply = await client.command('EVAL', ROTATE, '1', KEY, getMember(count));
      if (reply.type === 'error') return reply.value;
    }
  };
  const migrate = async (): Promise<void> => {
    await fixture.sendMetadata(['0-8191', null], [MOVE]);
    await expect
      .poll(async () => (await fixture.progress(0)).problem, { timeout: 40_000 })
      .toMatch(/^Cannot copy a key \(named in the log.*raise migration_max_blocking_time/);
    fixture.config = ['migration_max_blocking_time', '30000'];
    await fixture.sendMetadata(['0-8191', null], [MOVE]);
    await pollUntil(async () => (await fixture.finished(1)).length > 0);
  };
  const [error] = await Promise.all([writeUntilMoved(), migrate()]);
  expect(error).toMatch(/^MOVED /);
  expect(getReplyValue(await fixture.query(1, 'ZCARD', KEY))).toBe(MEMBERS);
  expect(getReplyValue(await fixture.query(1, 'ZRANK', KEY, getMember(count - 1)))).toBe(
    MEMBERS - 1,
  );
}, 60_000);
