import { setTimeout as sleep } from 'node:timers/promises';
import { encodeCommand } from '@undermoon/resp';
import { isLongTier, RawClient, type SeededRandom } from '@undermoon/testkit';

/** Between batches. Without it, the writers take most of the CPU and slow the transfer down. */
const PAUSE_MS = 4;

const SCRIPT = `
redis.call('INCR', KEYS[1])
redis.call('SADD', KEYS[2], redis.call('TIME')[2])
if redis.call('SCARD', KEYS[2]) > 20 then redis.call('SPOP', KEYS[2], 10) end`;

/** Generates a random write to the keys of one hash tag. Many of these fail or change nothing. */
export function randomWrite(random: SeededRandom, tags: number, hasFieldExpiry: boolean): string[] {
  const tag = random.int(tags);
  const key = (type: string): string => `${type}:{${tag}}`;
  const number = (below: number): string => `${random.int(below)}`;
  const value = `v${random.int(1e9)}`;
  const field = `f${random.int(50)}`;
  const soon = number(3000);
  const later = `${100_000 + random.int(1_000_000)}`;
  const fieldWrites = [
    () => ['HPEXPIRE', key('h'), random.pick([soon, later]), 'FIELDS', '1', field],
    () => ['HPERSIST', key('h'), 'FIELDS', '1', field],
  ];
  return random.pick([
    () => ['SET', key('s'), value],
    () => ['SET', key('s'), value, 'XX', 'KEEPTTL'],
    () => ['SETNX', key('s'), value],
    () => ['MSET', key('s'), value, key('x'), value],
    () => ['INCR', key('n')],
    () => ['INCRBYFLOAT', key('fl'), '0.5'],
    () => ['APPEND', key('s'), 'x'],
    () => ['SETRANGE', key('s'), '3', 'zz'],
    () => ['SETBIT', key('b'), number(5000), '1'],
    () => ['BITOP', 'XOR', key('b2'), key('b'), key('s')],
    () => ['GETDEL', key('s')],
    () => ['RPUSH', key('l'), value, value],
    () => ['LPUSH', key('l'), value],
    () => ['LPOP', key('l')],
    () => ['RPOP', key('l'), '2'],
    () => ['LSET', key('l'), '1', value],
    () => ['LTRIM', key('l'), '0', '30'],
    () => ['LINSERT', key('l'), 'BEFORE', value, 'y'],
    () => ['LMOVE', key('l'), key('l2'), 'LEFT', 'RIGHT'],
    () => ['RENAME', key('l2'), key('l3')],
    () => ['HSET', key('h'), field, value],
    () => ['HINCRBY', key('h'), `c${number(3)}`, '3'],
    () => ['HDEL', key('h'), field],
    () => ['COPY', key('h'), key('h2'), 'REPLACE'],
    () => ['SADD', key('e'), `m${number(50)}`],
    () => ['SPOP', key('e')],
    () => ['SMOVE', key('e'), key('e2'), `m${number(50)}`],
    () => ['SUNIONSTORE', key('e3'), key('e'), key('e2')],
    () => ['SDIFFSTORE', key('e4'), key('e'), key('e2')],
    () => ['SORT', key('e'), 'ALPHA', 'STORE', key('l4')],
    () => ['ZADD', key('z'), number(1000), `m${number(60)}`],
    () => ['ZINCRBY', key('z'), '7', `m${number(60)}`],
    () => ['ZPOPMIN', key('z')],
    () => ['ZREMRANGEBYRANK', key('z'), '0', '2'],
    () => ['ZRANGESTORE', key('z2'), key('z'), '0', '9'],
    () => ['PFADD', key('hll'), value],
    () => ['XADD', key('t'), 'MAXLEN', '~', '100', '*', 'a', value],
    () => ['XGROUP', 'CREATE', key('t'), 'group', '0', 'MKSTREAM'],
    () => ['XREADGROUP', 'GROUP', 'group', 'me', 'COUNT', '3', 'STREAMS', key('t'), '>'],
    () => ['XAUTOCLAIM', key('t'), 'group', 'you', '0', '0', 'COUNT', '1'],
    () => ['EVAL', SCRIPT, '2', key('n'), key('e3')],
    () => ['PEXPIRE', key(random.pick(['n', 's', 'h', 'e', 'l'])), random.pick([soon, later])],
    () => ['PERSIST', key(random.pick(['n', 's', 'h', 'e', 'l']))],
    () => ['SET', key('x'), value, 'PX', random.pick([soon, later])],
    () => ['GETEX', key('x'), 'PX', random.pick([soon, later])],
    () => ['DEL', key(random.pick(['s', 'l', 'h', 'e', 'z', 't'])), key('x')],
    ...(hasFieldExpiry ? fieldWrites : []),
  ])();
}

/** Generates a random write that adds or removes elements of a few large values. */
export function randomLargeWrite(random: SeededRandom, tags: number): string[] {
  const tag = random.int(tags);
  const key = (type: string): string => `${type}:{${tag}}`;
  const number = (below: number): string => `${random.int(below)}`;
  const elements = Array.from({ length: 1 + random.int(40) }, () => `m${random.int(20_000)}`);
  const [element = ''] = elements;
  return random.pick([
    () => ['HSET', key('h'), ...elements.flatMap((one) => [one, number(1e9)])],
    () => ['HSET', key('h'), ...elements.flatMap((one) => [one, number(1e9)])],
    () => ['HDEL', key('h'), ...elements],
    () => ['HINCRBY', key('h'), element, '5'],
    () => ['SADD', key('e'), ...elements],
    () => ['SADD', key('e'), ...elements],
    () => ['SREM', key('e'), ...elements],
    () => ['SPOP', key('e'), '3'],
    () => ['ZADD', key('z'), ...elements.flatMap((one) => [`${random.int(1e6) / 7}`, one])],
    () => ['ZADD', key('z'), ...elements.flatMap((one) => [number(1e6), one])],
    () => ['ZINCRBY', key('z'), '0.3', element],
    () => ['ZREM', key('z'), ...elements],
    () => ['RPUSH', key('l'), ...elements],
    () => ['LPUSH', key('l'), ...elements],
    () => ['RPOP', key('l'), number(30)],
    () => ['LPOP', key('l'), number(30)],
    () => ['LSET', key('l'), number(2000), element],
    () => ['LSET', key('l'), `-${number(2000)}`, element],
    () => ['SETRANGE', key('s'), number(600_000), elements.join(' ')],
    () => ['APPEND', key('s'), elements.join(' ')],
    () => ['SETBIT', key('s'), number(5_000_000), '1'],
    () => ['PEXPIRE', key(random.pick(['h', 'e', 'z', 'l', 's'])), '10000000'],
    ...(random.chance(0.02)
      ? [
          () => ['DEL', key(random.pick(['h', 'e', 'z', 'l', 's']))],
          () => ['ZREMRANGEBYRANK', key('z'), '0', '20'],
          () => ['ZREMRANGEBYSCORE', key('z'), '1', number(20_000)],
          () => ['LREM', key('l'), '1', element],
        ]
      : []),
  ])();
}

/** A client that sends generated commands until it is stopped. */
export class RandomWriter {
  writes = 0;
  #isStopped = false;
  readonly #done: Promise<void>;

  constructor(address: string, next: () => string[]) {
    this.#done = this.#run(address, next);
  }

  /** Resolves when all commands have received a reply. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  async #run(address: string, next: () => string[]): Promise<void> {
    await using client = await RawClient.connect(address);
    while (!this.#isStopped) {
      const commands = Array.from({ length: 20 }, () => encodeCommand(next()));
      const replies = client.replies(commands.length);
      await client.send(Buffer.concat(commands));
      await replies;
      client.forgetReceived();
      this.writes += commands.length;
      if (!isLongTier()) await sleep(PAUSE_MS);
    }
  }
}
