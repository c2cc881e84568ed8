// Operations on a group of keys that are on different shards, which the standalone port must run at one instant.
import { getErrorMessage } from '@undermoon/runtime';
import type { Connection } from './connections.ts';

/**
 * What an operation does, in the terms of `checker/main.go`. Each step adds a word to the reply, apart from `set`,
 * and from `expect`, which ends the operation with the reply `failed` unless the key has the value.
 */
export type Step =
  | readonly ['get', key: string]
  | readonly ['del', ...keys: string[]]
  | readonly ['set' | 'expect', key: string, value: string]
  | readonly ['rename', from: string, to: string];

/** One step of a client. */
export interface GroupTurn {
  readonly connection: Connection;
  /** In a random order. The first two are on different shards, unless slots have moved. */
  readonly keys: readonly [string, string, string];
  /** A value that has never been written. */
  readonly value: string;
  /** Records an operation and returns the words of its reply, unless `send` resolves with `null`: it was not executed. */
  readonly record: (
    steps: readonly Step[],
    send: () => Promise<readonly unknown[] | null>,
  ) => Promise<readonly string[]>;
}

export interface GroupForm {
  readonly name: string;
  readonly isRead?: boolean;
  run(turn: GroupTurn): Promise<unknown>;
}

const MISSING = '0';
const FAILED = ['failed'];
const READ_SCRIPT = `return redis.call('MGET', unpack(KEYS))`;
const WRITE_SCRIPT = `local old = redis.call('MGET', KEYS[1], KEYS[2])
redis.call('SET', KEYS[1], ARGV[1])
redis.call('SET', KEYS[2], ARGV[1])
return old`;

const listGets = (keys: readonly string[]): Step[] => keys.map((key) => ['get', key]);
const listSets = (keys: readonly string[], value: string): Step[] =>
  keys.map((key) => ['set', key, value]);

function sendForList(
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

export const GROUP_FORMS: readonly GroupForm[] = [
  MGET,
  {
    name: 'GET',
    isRead: true,
    run: ({ connection, keys: [key], record }) =>
      record([['get', key]], async () => [await connection.send('', ['GET', key])]),
  },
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
  {
    name: 'SET GET',
    run: ({ connection, keys: [key], value, record }) =>
      record(
        [
          ['get', key],
          ['set', key, value],
        ],
        async () => [await connection.send('', ['SET', key, value, 'GET'])],
      ),
  },
  {
    name: 'MSET',
    run: ({ connection, keys, value, record }) =>
      record(listSets(keys, value), async () => {
        await connection.send('', ['MSET', ...keys.flatMap((key) => [key, value])]);
        return [];
      }),
  },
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
    name: 'EVAL',
    run(turn) {
      const {
        keys: [a, b],
        value,
        record,
      } = turn;
      return record([...listGets([a, b]), ...listSets([a, b], value)], () =>
        sendForList(turn, 'EVAL', WRITE_SCRIPT, '2', a, b, value),
      );
    },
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
