// Operations on keys that expire while they are in use.
import { setTimeout as wait } from 'node:timers/promises';
import type { Command } from './connections.ts';
import { sendForList } from './group-forms.ts';
import type { GroupForm, GroupTurn, Step } from './groups.ts';

const SET_SCRIPT = `for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1], 'PX', ARGV[2]) end
return {}`;
/** A key must expire before the next write replaces it. */
const TTL_MS_MAX = 80;

/** Gives all keys one time to live, and leaves them until it is over. */
function createWrite(
  name: string,
  send: (turn: GroupTurn, ttlMs: string) => Promise<readonly unknown[] | null>,
): GroupForm {
  return {
    name,
    async run(turn) {
      const { keys, value, record } = turn;
      const ttlMs = TTL_MS_MAX - (Number(value) % (TTL_MS_MAX / 2));
      const steps = keys.map((key): Step => ['set-expiring', key, value, `${ttlMs}`]);
      await record(steps, async () => (await send(turn, `${ttlMs}`)) && []);
      await wait(ttlMs);
    },
  };
}

export const EXPIRING_WRITES: readonly GroupForm[] = [
  createWrite('SET PX in MULTI', ({ connection, keys, value }, ttlMs) =>
    connection.transact(
      '',
      keys.map((key) => ['SET', key, value, 'PX', ttlMs]),
    ),
  ),
  createWrite('PEXPIRE in MULTI', ({ connection, keys, value }, ttlMs) =>
    connection.transact('', [
      ['MSET', ...keys.flatMap((key) => [key, value])],
      ...keys.map((key): Command => ['PEXPIRE', key, ttlMs]),
    ]),
  ),
  createWrite('SET PX in EVAL', (turn, ttlMs) =>
    sendForList(turn, 'EVAL', SET_SCRIPT, '3', ...turn.keys, turn.value, ttlMs),
  ),
];

/** Renews a quota that has expired, or else spends it under WATCH and notes that on another shard. */
export const SPEND_QUOTA: GroupForm = {
  name: 'WATCH of an expiring key',
  async run({ connection, near: [quota], far, value, record }) {
    await connection.send('', ['WATCH', quota]);
    const [seen = ''] = await record([['get', quota]], async () => [
      await connection.send('', ['GET', quota]),
    ]);
    if (seen === '0') {
      await connection.send('', ['UNWATCH']);
      const ttlMs = `${TTL_MS_MAX - (Number(value) % (TTL_MS_MAX / 2))}`;
      return record([['set-expiring', quota, value, ttlMs]], async () => {
        await connection.send('', ['SET', quota, value, 'PX', ttlMs]);
        return [];
      });
    }
    const steps: Step[] = [
      ['expect', quota, seen],
      ['get', quota],
      ['update', quota, value],
      ['set', far, value],
    ];
    return record(steps, async () => {
      const replies = await connection.transact('', [
        ['SET', quota, value, 'KEEPTTL', 'GET'],
        ['SET', far, value],
      ]);
      return replies && replies.slice(0, 1);
    });
  },
};
