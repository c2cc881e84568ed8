// Operations on three lists: jobs wait in one, become active in another of the same shard, and end on another shard.
import { sendForList } from './group-forms.ts';
import type { GroupForm, GroupTurn, Step } from './groups.ts';

const BLOCK_SECONDS = '0.3';
const TAKE_SCRIPT = `local lists = {redis.call('LRANGE', KEYS[1], 0, -1), redis.call('LRANGE', KEYS[2], 0, -1)}
redis.call('DEL', KEYS[1])
redis.call('DEL', KEYS[2])
return lists`;

/** The checker knows a list as one word, and an empty one as a missing key. */
function joinLists(lists: readonly unknown[]): (string | null)[] {
  return (lists as string[][]).map((list) => (list.length === 0 ? null : list.join()));
}

function readLists(
  { connection, record }: GroupTurn,
  keys: readonly string[],
): Promise<readonly string[]> {
  return record(
    keys.map((key) => ['get', key]),
    async () => {
      const lists = await connection.transact(
        '',
        keys.map((key) => ['LRANGE', key, '0', '-1']),
      );
      return lists && joinLists(lists);
    },
  );
}

function move({ connection, record }: GroupTurn, from: string, to: string): Promise<unknown> {
  return record([['move', from, to]], async () => [
    await connection.send('', ['BLMOVE', from, to, 'LEFT', 'RIGHT', BLOCK_SECONDS]),
  ]);
}

export const READ_LISTS: GroupForm = {
  name: 'LRANGE in MULTI',
  isRead: true,
  run: (turn) => readLists(turn, turn.keys),
};

export const PUSH: GroupForm = {
  name: 'RPUSH',
  run: ({ connection, near: [waiting], value, record }) =>
    record([['push', waiting, value]], async () => {
      await connection.send('', ['RPUSH', waiting, value]);
      return [];
    }),
};

/** It blocks in the server, which runs it when a push arrives. */
export const MOVE: GroupForm = { name: 'BLMOVE', run: (turn) => move(turn, ...turn.near) };

export const MOVE_ACROSS: GroupForm = {
  name: 'BLMOVE across shards',
  run: (turn) => move(turn, turn.near[0], turn.far),
};

/** Two ways to clear the active jobs together with a list of the other shard. */
export const REAPERS: readonly GroupForm[] = [
  {
    name: 'WATCH of a list',
    async run(turn) {
      const {
        connection,
        near: [, active],
        far,
        record,
      } = turn;
      await connection.send('', ['WATCH', active]);
      const [seen = ''] = await record([['get', active]], async () =>
        joinLists([await connection.send('', ['LRANGE', active, '0', '-1'])]),
      );
      const steps: Step[] = [
        ['expect', active, seen],
        ['del', active],
        ['del', far],
      ];
      await record(steps, () =>
        connection.transact('', [
          ['DEL', active],
          ['DEL', far],
        ]),
      );
    },
  },
  {
    name: 'EVAL on lists',
    run(turn) {
      const {
        near: [, active],
        far,
        record,
      } = turn;
      return record(
        [
          ['get', far],
          ['get', active],
          ['del', far, active],
        ],
        async () => {
          const lists = joinLists(await sendForList(turn, 'EVAL', TAKE_SCRIPT, '2', far, active));
          return [...lists, lists.filter((list) => list !== null).length];
        },
      );
    },
  },
];
