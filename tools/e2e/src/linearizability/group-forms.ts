// Operations on a group of keys that are on different shards, which the standalone port must run at one instant.
import { getErrorMessage } from '@undermoon/runtime';
import type { Command } from './connections.ts';
import type { GroupForm, GroupTurn, Step } from './groups.ts';

const MISSING = '0';
const FAILED = ['failed'];
const READ_SCRIPT = `return redis.call('MGET', unpack(KEYS))`;
const WRITE_SCRIPT = `local old = redis.call('MGET', KEYS[1], KEYS[2])
redis.call('SET', KEYS[1], ARGV[1])
redis.call('SET', KEYS[2], ARGV[1])
return old`;

const SWAP_SCRIPT = `return redis.call('SET', KEYS[1], ARGV[1], 'GET')`;
const UNDECLARED_SCRIPT = `return redis.call('SET', ARGV[1], ARGV[2], 'GET')`;
/** Valkey stops `TIME` during a script, and Redis 7.0 lacks `os`. */
const SLOW_SCRIPT = `local hasClock = pcall(function() return os.clock end)
local function now()
  if hasClock then return os.clock() * 1e3 end
  local time = redis.call('TIME') return time[1] * 1e3 + time[2] / 1e3
end
local start = now()
while now() < start + ARGV[2] do end
${WRITE_SCRIPT}`;

const listGets = (keys: readonly string[]): Step[] => keys.map((key) => ['get', key]);
export const listSets = (keys: readonly string[], value: string): Step[] =>
  keys.map((key) => ['set', key, value]);

export function sendForList(
  { connection }: GroupTurn,
  name: string,
  ...args: string[]
): Promise<unknown[]> {
  return connection.send('', [name, ...args]) as Promise<unknown[]>;
}

function readAll(turn: GroupTurn): Promise<readonly string[]> {
  return turn.record(listGets(turn.keys), () => sendForList(turn, 'MGET', ...turn.keys));
}

export const MGET: GroupForm = { name: 'MGET', isRead: true, run: readAll };

export const GET: GroupForm = {
  name: 'GET',
  isRead: true,
  run: ({ connection, keys: [key], record }) =>
    record([['get', key]], async () => [await connection.send('', ['GET', key])]),
};

export const READ_FORMS: readonly GroupForm[] = [
  MGET,
  GET,
  {
    name: 'GET in MULTI',
    isRead: true,
    run: ({ connection, keys, record }) =>
      record(listGets(keys), () =>
        connection.transact(
          '',
          keys.map((key) => ['GET', key]),
        ),
      ),
  },
  {
    name: 'EVAL_RO',
    isRead: true,
    run: (turn) =>
      turn.record(listGets(turn.keys), () =>
        sendForList(turn, 'EVAL_RO', READ_SCRIPT, '3', ...turn.keys),
      ),
  },
];

export const SET_GET: GroupForm = {
  name: 'SET GET',
  run: ({ connection, keys: [key], value, record }) =>
    record(
      [
        ['get', key],
        ['set', key, value],
      ],
      async () => [await connection.send('', ['SET', key, value, 'GET'])],
    ),
};

export const MSET: GroupForm = {
  name: 'MSET',
  run: ({ connection, keys, value, record }) =>
    record(listSets(keys, value), async () => {
      await connection.send('', ['MSET', ...keys.flatMap((key) => [key, value])]);
      return [];
    }),
};

function runWriteScript(turn: GroupTurn, script: string, ...args: string[]): Promise<unknown> {
  const [a, b] = turn.keys;
  return turn.record([...listGets([a, b]), ...listSets([a, b], turn.value)], () =>
    sendForList(turn, 'EVAL', script, '2', a, b, turn.value, ...args),
  );
}

export const EVAL: GroupForm = { name: 'EVAL', run: (turn) => runWriteScript(turn, WRITE_SCRIPT) };

/** The shard of the second key has lent it, and keeps it locked, for this long. */
export function createSlowScript(durationMs: number): GroupForm {
  return { name: 'slow EVAL', run: (turn) => runWriteScript(turn, SLOW_SCRIPT, `${durationMs}`) };
}

export const UNDECLARED: GroupForm = {
  name: 'EVAL with an undeclared key',
  run: ({ connection, near: [named, hidden], value, record }) =>
    record(
      [
        ['get', hidden],
        ['set', hidden, value],
      ],
      async () => [
        await connection.send('', ['EVAL', UNDECLARED_SCRIPT, '1', named, hidden, value]),
      ],
    ),
};

/** Returns a write of one key, and its steps. */
type Write = (key: string, value: string) => readonly [Command, ...Step[]];

const WRITES = {
  SET: (key, value) => [
    ['SET', key, value],
    ['set', key, value],
  ],
  DEL: (key) => [
    ['DEL', key],
    ['del', key],
  ],
  EVAL: (key, value) => [
    ['EVAL', SWAP_SCRIPT, '1', key, value],
    ['get', key],
    ['set', key, value],
  ],
} as const satisfies Record<string, Write>;

/** Two operations, of which the second must not take effect before the first. */
function createPipeline(first: keyof typeof WRITES, second: keyof typeof WRITES): GroupForm {
  return {
    name: `pipelined ${first} and ${second}`,
    run({ connection, keys: [a, b], value, record }) {
      const [one, ...before] = WRITES[first](a, value);
      const [other, ...after] = WRITES[second](b, value);
      // It is sent once both operations have started.
      const replies = Promise.resolve().then(() => connection.pipeline('', [one, other]));
      const receive = (index: number) => async () =>
        [(await replies)[index]].filter((reply) => reply !== 'OK');
      return Promise.all([
        record([...before, ['lead', value]], receive(0)),
        record([['follow', value], ...after], receive(1)),
      ]);
    },
  };
}

/** Only plain writes of values may pass each other. */
export const PIPELINES: readonly GroupForm[] = [
  createPipeline('SET', 'DEL'),
  createPipeline('DEL', 'SET'),
  createPipeline('SET', 'EVAL'),
];

export const GROUP_FORMS: readonly GroupForm[] = [
  ...READ_FORMS,
  SET_GET,
  MSET,
  EVAL,
  {
    name: 'MSETNX',
    run: ({ connection, keys: [a, b], value, record }) =>
      record(
        [['expect', a, MISSING], ['expect', b, MISSING], ...listSets([a, b], value)],
        async () =>
          (await connection.send('', ['MSETNX', a, value, b, value])) === 1 ? [] : FAILED,
      ),
  },
  {
    name: 'DEL',
    run: ({ connection, keys: [a, b], record }) =>
      record([['del', a, b]], async () => [await connection.send('', ['DEL', a, b])]),
  },
  {
    name: 'RENAME',
    run: ({ connection, keys: [a, b], record }) =>
      record([['rename', a, b]], async () => [
        await connection.send('', ['RENAME', a, b]).catch((error: unknown) => {
          if (!getErrorMessage(error).includes('no such key')) throw error;
          return MISSING;
        }),
      ]),
  },
  {
    name: 'MULTI',
    run: ({ connection, keys: [a, b, c], value, record }) =>
      record([...listGets([a, b, c]), ...listSets([a, b], value)], () =>
        connection.transact('', [
          ['SET', a, value, 'GET'],
          ['SET', b, value, 'GET'],
          ['GET', c],
        ]),
      ),
  },
  {
    name: 'WATCH',
    async run(turn) {
      const { connection, keys, value, record } = turn;
      await connection.send('', ['WATCH', ...keys]);
      const seen = await readAll(turn);
      const expectations = keys.map((key, i): Step => ['expect', key, seen[i] ?? '']);
      // With one written key, the other shard takes part only for its watched keys.
      const written = keys.slice(0, 1 + (Number(value) % 2));
      await record([...expectations, ...listSets(written, value)], async () => {
        const replies = await connection.transact(
          '',
          written.map((key) => ['SET', key, value]),
        );
        return replies && [];
      });
    },
  },
];
