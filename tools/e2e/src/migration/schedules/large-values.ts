import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import { type MigrationTestbed, textOfReply } from '../migration-testbed.ts';
import { RetryingClient } from '../retrying-client.ts';
import { ensure, LAST_QUARTER, type Schedule } from '../schedule.ts';

/** A key in the last quarter of the slots. */
const KEY = '{a}large';
const MEMBERS_PER_SCALE = 1000;
const MEMBER_BYTES = 8000;
const WRITE_INTERVAL_MS = 10;

/** A large value must migrate even if a copy in parts cannot follow its writes. */
export const LARGE_VALUES: readonly Schedule[] = [
  {
    name: 'large-sorted-set',
    title: 'a very large sorted set migrates under ZPOPMIN with at most one DUMP',
    testbed: { isDirect: true },
    run: async (testbed, scale) => {
      const add = (member: string): string[] => ['ZADD', KEY, '1', member];
      await migrateUnder(testbed, { scale, add, write: ['ZPOPMIN', KEY], count: 'ZCARD' });
      const stats = textOfReply(await testbed.queryServer(0, 'INFO', 'commandstats'));
      const dumps = Number(/^cmdstat_dump:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
      ensure(dumps <= 1, `the source ran DUMP ${dumps} times`);
    },
  },
  {
    name: 'large-set',
    title: 'a very large set migrates under writes that cannot be replayed',
    testbed: { isDirect: true },
    run: async (testbed, scale) => {
      // Once keys can expire, a write to a missing key is not replayed. Here that is the target of SMOVE.
      await testbed.queryServer(0, 'SET', '{a}expiring', '', 'EX', '100000');
      const move = `local member = redis.call('SRANDMEMBER', KEYS[1])
        if member then redis.call('SMOVE', KEYS[1], KEYS[2], member) redis.call('DEL', KEYS[2]) end
        return 1`;
      const add = (member: string): string[] => ['SADD', KEY, member];
      const write = ['EVAL', move, '2', KEY, '{a}done'];
      await migrateUnder(testbed, { scale, add, write, count: 'SCARD' });
    },
  },
];

interface Workload {
  readonly scale: number;
  readonly add: (member: string) => string[];
  /** Removes one member. */
  readonly write: readonly string[];
  /** The command that counts the members. */
  readonly count: string;
}

/** Migrates the value while a client replaces its members, and checks that no write was lost or rejected. */
async function migrateUnder(
  testbed: MigrationTestbed,
  { scale, add, write, count }: Workload,
): Promise<void> {
  const client = new RetryingClient(testbed.addresses);
  const send = async (args: readonly string[]): Promise<void> => {
    const reply = await client.command(...args);
    ensure(reply.type !== 'error', `${args[0]} failed: ${textOfReply(reply)}`);
  };
  const addMember = (): Promise<void> => send(add(randomBytes(MEMBER_BYTES / 2).toString('hex')));
  const members = MEMBERS_PER_SCALE * scale;
  for (let i = 0; i < members; i++) await addMember();
  const end = new AbortController();
  const replaceMembers = async (): Promise<void> => {
    while (!end.signal.aborted) {
      await send(write);
      await addMember();
      await wait(WRITE_INTERVAL_MS);
    }
  };
  const migrate = async (): Promise<void> => {
    await testbed.plan(LAST_QUARTER, 1);
    await testbed.settle(300_000);
  };
  try {
    await Promise.all([replaceMembers(), migrate().finally(() => end.abort())]);
  } finally {
    await client.close();
  }
  const found = textOfReply(await testbed.queryServer(1, count, KEY));
  ensure(found === `${members}`, `${found} of ${members} members`);
}
