import type { Command, Connection } from './connections.ts';

/** A change of one key. Each key is changed by writes of only one kind. */
export interface Write {
  readonly kind: 'set' | 'increment' | 'compare-and-set';
  readonly expected?: string;
  readonly value?: string;
}

/** One step of a client, with the functions that add its commands to the history. */
export interface Turn {
  readonly connection: Connection;
  readonly key: string;
  /** Any key with the same hash tag. */
  readonly other: string;
  /** A value that has never been written. */
  readonly value: string;
  /** Records a reply with one value for each key, and returns the first. */
  readonly read: (keys: readonly string[], send: () => Promise<unknown>) => Promise<string>;
  /** Records a write to `key`, unless `send` resolves with `null`, which means that it was not executed. */
  readonly write: (write: Write, send: () => Promise<unknown>) => Promise<void>;
}

/** A way to read or write. */
export interface Form {
  readonly name: string;
  readonly writes?: Write['kind'];
  /** Whether it keeps state on its connection, which a cluster client would lose in a redirect. */
  readonly isStateful?: boolean;
  readonly setup?: Command;
  run(turn: Turn): Promise<unknown>;
}

const READ_SCRIPT = `return {redis.call('GET', KEYS[1]) or '0', redis.call('GET', KEYS[2]) or '0'}`;
const SWAP_SCRIPT = `if (redis.call('GET', KEYS[1]) or '0') ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1`;

function get({ connection, key, read }: Turn): Promise<string> {
  return read([key], async () => [await connection.send(key, ['GET', key])]);
}

function createPairRead(
  name: string,
  send: (connection: Connection, keys: readonly [string, string]) => Promise<unknown>,
): Form {
  return {
    name,
    run: ({ connection, key, other, read }) =>
      read([key, other], () => send(connection, [key, other])),
  };
}

function listGets(keys: readonly string[]): Command[] {
  return keys.map((key) => ['GET', key]);
}

export const GET: Form = { name: 'GET', run: get };

export const FORMS: readonly Form[] = [
  GET,
  { name: 'tracked GET', isStateful: true, setup: ['CLIENT', 'TRACKING', 'ON'], run: get },
  createPairRead('MGET', (client, keys) => client.send(keys[0], ['MGET', ...keys])),
  createPairRead('pipelined GET', (client, keys) => client.pipeline(keys[0], listGets(keys))),
  createPairRead('GET in MULTI', (client, keys) => client.transact(keys[0], listGets(keys))),
  createPairRead('EVAL_RO', (client, keys) =>
    client.send(keys[0], ['EVAL_RO', READ_SCRIPT, '2', ...keys]),
  ),
  {
    name: 'SET',
    writes: 'set',
    run: ({ connection, key, value, write }) =>
      write({ kind: 'set', value }, () => connection.send(key, ['SET', key, value])),
  },
  {
    name: 'INCR',
    writes: 'increment',
    run: ({ connection, key, write }) =>
      write({ kind: 'increment' }, () => connection.send(key, ['INCR', key])),
  },
  {
    name: 'EVAL',
    writes: 'compare-and-set',
    async run(turn) {
      const { connection, key, value, write } = turn;
      const expected = await get(turn);
      await write({ kind: 'compare-and-set', expected, value }, () =>
        connection.send(key, ['EVAL', SWAP_SCRIPT, '1', key, expected, value]),
      );
    },
  },
  {
    name: 'WATCH',
    writes: 'compare-and-set',
    isStateful: true,
    async run(turn) {
      const { connection, key, value, write } = turn;
      await connection.send(key, ['WATCH', key]);
      const expected = await get(turn);
      // An abort says nothing about the value, because a failover or a migration also causes one.
      await write({ kind: 'compare-and-set', expected, value }, async () => {
        const replies = await connection.transact(key, [['SET', key, value]]);
        return replies && Number(replies[0] === 'OK');
      });
    },
  },
];
