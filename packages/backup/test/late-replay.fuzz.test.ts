// Runs every write command of a server on values with short timers, and restores the result after those have elapsed.
import { Buffer } from 'node:buffer';

import { openReplicationStream } from '@undermoon/replication-stream';
import {
  encodeCommand,
  getReplyItems,
  getReplyText,
  parseInfo,
  type RespValue,
} from '@undermoon/resp';
import {
  chooseSeed,
  findRedis7,
  findRedis8,
  findValkey,
  isLongTier,
  listDocumentedWrites,
  RawClient,
  seededRandom,
  sizeForTier,
  startRedis,
  until,
  type DocumentedWrite,
  type SeededRandom,
  type ValueChooser,
} from '@undermoon/testkit';
import { readContents } from '../src/import/rdb-contents.ts';
import { describe, expect, it } from 'vitest';

import { exportBackup } from '../src/index.ts';
import { storeArchive } from './recorded-archive.ts';

type Command = readonly (string | Buffer)[];

const seed = chooseSeed(process.env['REPLAY_SEED']);
console.log(`late-replay.fuzz.test.ts: REPLAY_SEED=${seed}`);

const KEYS_PER_COMMAND = sizeForTier({ full: 4, long: 60 });
/** Every timer elapses within this time, or never. */
const TIMER_MAX_MS = 1000;
/** Between two rounds of writes. A server forgets the IDs of idempotent producers up to a second late. */
const PAUSE_MS = isLongTier() ? 2 * TIMER_MAX_MS + 200 : 0;
const PIPELINE_LENGTH = 500;
const WAIT = { timeoutMs: 60_000 };
const RUN = 'return redis.call(unpack(ARGV))';
const RESTORE = `return redis.call('RESTORE', KEYS[1], ARGV[1], redis.call('DUMP', KEYS[2]), 'REPLACE')`;
const LIBRARY = "#!lua name=fuzz\nredis.register_function('one', function() return 1 end)";

/** By the group of a command, the commands that create the key `$`. `@` is a short time. Some fail on older servers. */
const SETUPS: Record<string, string> = {
  string: 'SET $ 1',
  bitmap: 'SET $ 1',
  list: 'RPUSH $ 1 2 3 1 2 3',
  set: 'SADD $ 1 2 3',
  'sorted-set': 'ZADD $ 1 1 2 2 3 3',
  geo: 'GEOADD $ 1 1 1 2 2 2 3 3 3',
  hyperloglog: 'PFADD $ 1',
  hash: 'HSET $ 1 1 2 2 3 3;HPEXPIRE $ @ FIELDS 2 1 2',
  stream:
    'XADD $ 1 f 1;XADD $ 2 f 2;XADD $ 3 f 3;XCFGSET $ IDMP-DURATION 1;XADD $ IDMP 1 1 * f 4;XADD $ IDMPAUTO 1 * 1 1;' +
    'XGROUP CREATE $ group 0;XREADGROUP GROUP group 1 COUNT 2 STREAMS $ >',
  array: 'ARSET $ 0 1 2 3',
  module: 'VADD $ VALUES 2 1 2 1;VADD $ VALUES 2 2 1 2',
};

/** Generates the writes to one pair of keys. */
class Scenario {
  readonly keys: readonly [string, string];
  readonly #random: SeededRandom;
  readonly #write: DocumentedWrite;
  readonly #group: string;
  readonly #related: readonly DocumentedWrite[];

  constructor(
    random: SeededRandom,
    write: DocumentedWrite,
    all: readonly DocumentedWrite[],
    id: number,
  ) {
    this.keys = [`${write.name}:${id}`, `${write.name}:${id}:other`];
    this.#random = random;
    this.#write = write;
    this.#group = write.group in SETUPS ? write.group : random.pick(Object.keys(SETUPS));
    this.#related = all.filter(({ group }) => group === this.#group || group === 'generic');
  }

  setUp(): Command[] {
    const random = this.#random;
    return this.keys.flatMap((key) => {
      const steps = SETUPS[this.#group]!.split(';');
      if (this.#group === 'hash' && random.chance(0.5)) steps.push(`HSET $ 3 ${'x'.repeat(100)}`);
      if (this.#group === 'hash' && random.chance(0.3)) steps.push('HPEXPIRE $ @ FIELDS 1 3');
      if (random.chance(0.3)) steps.push('PEXPIRE $ @');
      const fill = (arg: string): string => (arg === '@' ? `${this.#chooseMs()}` : arg);
      return steps.map((step) => step.replace('$', key).split(' ').map(fill));
    });
  }

  run(): Command[] {
    const random = this.#random;
    const [key, other] = this.keys;
    const writes = [
      this.#write,
      random.pick(this.#related),
      this.#write,
      random.pick(this.#related),
    ];
    const commands = writes.flatMap((write): Command[] => {
      const args = write.generate(random, [key, key, other], this.#chooseValue);
      if (write.name === 'VADD')
        args.splice(2, Infinity, 'VALUES', '2', '1', '1', `${random.int(9)}`);
      // Nothing blocks in a transaction.
      if (/^b|^xreadgroup/.test(write.name) || random.chance(0.2))
        return [['MULTI'], args, ['EXEC']];
      return [random.chance(0.2) ? ['EVAL', RUN, '0', ...args] : args];
    });
    if (random.chance(0.1))
      commands.push(['EVAL', RESTORE, '2', key, other, `${random.pick([0, this.#chooseMs()])}`]);
    if (this.#group === 'stream')
      commands.push([
        'XADD',
        key,
        ...random.pick([
          ['IDMP', '1', '1'],
          ['IDMPAUTO', '1'],
        ]),
        '*',
        '1',
        '1',
      ]);
    // This brings to light what a replay did wrong while a timer was running.
    if (random.chance(0.5))
      commands.push(['PERSIST', key], ['HPERSIST', key, 'FIELDS', '2', '1', '2']);
    return commands;
  }

  #chooseMs(): number {
    return TIMER_MAX_MS / 2 + this.#random.int(TIMER_MAX_MS / 2);
  }

  readonly #chooseValue: ValueChooser = (type, name) => {
    const random = this.#random;
    const isSeconds = !/milli/.test(name);
    if (type === 'unix-time' || /seconds$|^idmp-duration$/.test(name)) {
      const ms = random.pick([0, this.#chooseMs(), this.#chooseMs(), 1e9]);
      if (type !== 'unix-time') return `${isSeconds ? Math.ceil(ms / 1000) : ms}`;
      return `${Math.floor((Date.now() + ms) / (isSeconds ? 1000 : 1))}`;
    }
    if (name.startsWith('group'))
      return this.#write.name === 'xgroup|create' ? `${random.int(3)}` : 'group';
    if (name === 'id' && this.#write.name === 'xreadgroup') return random.pick(['>', '0']);
    if (name === 'last-id') return `${Date.now() + 1e9}`;
    if (name === 'min-idle-time') return random.pick(['0', '1', '100']);
    if (this.#write.name === 'VRANGE' && type === 'string') return name === 'start' ? '-' : '+';
    if (name === 'operation') return random.pick(['AND', 'XOR']);
    if (name === 'encoding') return 'u8';
    if (/^(?:min|max)$/.test(name) && this.#write.name.endsWith('lex')) return `[${random.int(4)}`;
    if (name === 'value' && this.#write.name === 'setbit') return '1';
    return /^num|^weight$/.test(name) ? undefined : `${1 + random.int(3)}`;
  };
}

async function runAll(client: RawClient, commands: readonly Command[]): Promise<RespValue[]> {
  const replies: RespValue[] = [];
  for (let at = 0; at < commands.length; at += PIPELINE_LENGTH) {
    const batch = commands.slice(at, at + PIPELINE_LENGTH);
    const received = client.replies(batch.length);
    await client.send(Buffer.concat(batch.map((command) => encodeCommand(command))));
    replies.push(...(await received));
    client.forgetReceived();
  }
  return replies;
}

/** Ignores the replies, because Redis 8.8 sends more than one for some generated commands. */
async function sendAll(client: RawClient, commands: readonly Command[]): Promise<void> {
  await client.send(Buffer.concat([...commands, ['ECHO', 'end']].map((one) => encodeCommand(one))));
  while (getReplyText(await client.reply()) !== 'end');
  client.forgetReceived();
}

/** Waits for the servers' timers of this length, which run on the wall clock. */
async function untilElapsed(ms: number): Promise<void> {
  const deadline = Date.now() + ms;
  await until('the timers have elapsed', () => Date.now() > deadline, WAIT);
}

function toPlain(value: RespValue | undefined): unknown {
  return value?.type === 'array' ? value.items.map(toPlain) : getReplyText(value);
}

/** Describes what clients can read from each key, except for what a replay is documented to reset. */
async function describeKeys(client: RawClient, keys: readonly string[]): Promise<string[]> {
  const listReads = (key: string): Command[] => [
    ['HGETALL', key],
    ['TYPE', key],
    ['PEXPIRETIME', key],
    ['DEBUG', 'DIGEST-VALUE', key],
    ['HPEXPIRETIME', key, 'FIELDS', '3', '1', '2', '3'],
    ['XINFO', 'GROUPS', key],
    ['XPENDING', key, 'group', '-', '+', '100'],
  ];
  const replies = await runAll(client, keys.flatMap(listReads));
  const count = listReads('').length;
  return keys.map((key, i) => {
    const [hash, type, time, digest, fieldTimes, groups, pending] = replies.slice(
      count * i,
      count * (i + 1),
    );
    const fields = getReplyItems(hash).map(toPlain);
    const pairs = fields.flatMap((field, at) =>
      at % 2 === 0 ? [JSON.stringify([field, fields[at + 1]])] : [],
    );
    // A hash can still exist after its last field has expired.
    const isHash = toPlain(type) === 'hash';
    if (toPlain(type) === 'none' || (isHash && pairs.length === 0)) return `${key} none`;
    const value = isHash ? [pairs.toSorted(), toPlain(fieldTimes)] : toPlain(digest);
    const positions = getReplyItems(groups).map((group) =>
      [1, 5, 7].map((at) => toPlain(getReplyItems(group)[at])),
    );
    const entries = getReplyItems(pending).map((entry) =>
      [0, 1, 3].map((at) => toPlain(getReplyItems(entry)[at])),
    );
    return `${key} ${JSON.stringify([toPlain(type), toPlain(time), value, positions, entries])}`;
  });
}

const fetchInfo = async (client: RawClient): Promise<Map<string, string>> =>
  new Map(parseInfo(getReplyText(await client.command('INFO', 'all')) ?? ''));

describe.for([
  ['Redis 7', findRedis7()],
  ['Redis 8', findRedis8()],
  ['Valkey', findValkey()],
] as const)('a late replay on %s', ([, found]) => {
  it.skipIf(found === null)('restores every write command', { timeout: 300_000 }, async () => {
    const engine = found!;
    const args = ['--enable-debug-command', 'yes', '--repl-diskless-sync', 'no'];
    await using masterServer = await startRedis({ engine, args });
    await using replicaServer = await startRedis({ engine, args, replicaOf: masterServer });
    await using targetServer = await startRedis({ engine, args });
    await using master = await RawClient.connect(masterServer.address);
    await using replica = await RawClient.connect(replicaServer.address);
    await using target = await RawClient.connect(targetServer.address);
    const random = seededRandom(seed);
    const writes = await listDocumentedWrites(master);
    const scenarios = Array.from({ length: KEYS_PER_COMMAND }, (_, id) =>
      writes.map((write) => new Scenario(random, write, writes, id)),
    ).flat();
    const run = async (step: (scenario: Scenario, index: number) => Command[]): Promise<void> => {
      // Small batches, so that absolute times are still in the future when they arrive.
      for (let at = 0; at < scenarios.length; at += 50)
        await sendAll(
          master,
          scenarios.slice(at, at + 50).flatMap((one, i) => step(one, at + i)),
        );
    };
    const isEarly = scenarios.map(() => random.chance(0.5));
    await until(
      'the replica',
      async () => (await fetchInfo(replica)).get('master_link_status') === 'up',
      WAIT,
    );
    await run((one, i) => (isEarly[i] ? one.setUp() : []));

    const chunks: Buffer[] = [];
    let rdb: Buffer | undefined;
    await using stream = openReplicationStream({
      port: masterServer.port,
      from: 'snapshot',
      onBytes: (bytes) => chunks.push(Buffer.from(bytes)),
      onSnapshotEnd: () => (rdb = Buffer.concat(chunks.splice(0))),
    });
    await until('the snapshot', () => rdb !== undefined, WAIT);
    await sendAll(master, [
      ['FUNCTION', 'LOAD', LIBRARY],
      ['SWAPDB', '0', '0'],
      ['FUNCTION', 'FLUSH'],
    ]);
    await run((one, i) => [...(isEarly[i] ? [] : one.setUp()), ...one.run()]);
    await untilElapsed(PAUSE_MS);
    await run((one) => (random.chance(0.5) ? one.run() : []));
    // A replay revives a field that HPERSIST found expired, until the master deletes it. Reading the field does that.
    await run((one) => one.keys.map((key) => ['HMGET', key, '1', '2', '3']));
    const info = await fetchInfo(master);
    const offset = Number(info.get('master_repl_offset'));
    await until('the log', () => stream.offset >= offset, WAIT);
    const log = Buffer.concat(chunks);
    const options = await storeArchive([{ rdb: rdb!, log, info }], { engine });

    await untilElapsed(TIMER_MAX_MS);
    expect((await exportBackup({ ...options, allowEmpty: true })).leftOut).toEqual([]);
    const restores: Command[] = [];
    await readContents(options.file, {
      onKey({ database, key, entry }) {
        // MOVE and COPY also write to other databases.
        restores.push(['SELECT', `${database}`]);
        restores.push(['RESTORE', key, `${Math.max(0, entry.expiresAt)}`, entry.dump(), 'ABSTTL']);
      },
    });
    restores.push(['SELECT', '0']);
    const restored = await runAll(target, restores);
    expect(restores.filter((_, i) => toPlain(restored[i]) !== 'OK').map(([, key]) => key)).toEqual(
      [],
    );

    await until(
      'the replica',
      async () => Number((await fetchInfo(replica)).get('slave_repl_offset')) >= offset,
      WAIT,
    );
    const keys = scenarios.flatMap((one) => one.keys);
    const [expected, replicated, actual] = await Promise.all(
      [master, replica, target].map((client) => describeKeys(client, keys)),
    );
    // Where a real replica differs from its master, a backup may too.
    const differences = actual!.flatMap((text, i) =>
      text === expected![i] || text === replicated![i]
        ? []
        : [{ expected: expected![i], actual: text }],
    );
    expect(differences).toEqual([]);

    const neverRan = writes.filter(({ name }) => {
      const stats = info.get(`cmdstat_${name}`) ?? '';
      return /^calls=(\d+),.*failed_calls=\1\b|^$/.test(stats);
    });
    expect(neverRan.length, neverRan.map(({ name }) => name).join()).toBeLessThanOrEqual(
      writes.length * (isLongTier() ? 0.03 : 0.1),
    );
  });
});
