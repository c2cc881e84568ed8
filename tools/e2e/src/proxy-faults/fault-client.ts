import { encodeCommand, type RespValue } from '@undermoon/resp';
import { type Operation, RawClient, type SeededRandom, within } from '@undermoon/testkit';
import { isText, judge, ListLedger, toNumber, type ReplyClass } from './expectation.ts';

const ECHO_SCRIPT = 'return ARGV[1]';
const PUSH_SCRIPT = "redis.call('RPUSH', KEYS[1], ARGV[1]) return ARGV[1]";
const KEYS = ['{b}', '{a}', '{f}', '{foo}'];

/** Counters shared by all clients of a run. */
export interface FaultCounts {
  right: number;
  never: number;
  maybe: number;
  /** Commands that got no reply because the client's connection was closed. */
  closed: number;
  slowestMs: number;
}

export interface FaultClientOptions {
  readonly address: string;
  readonly id: number;
  readonly random: SeededRandom;
  readonly isStandalone: boolean;
  /** Timeout for the replies to one batch. */
  readonly timeoutMs: number;
  readonly counts: FaultCounts;
  readonly violations: string[];
}

/** A command or transaction, and the check for its replies. */
interface CheckedRequest {
  readonly bytes: Buffer;
  readonly replyCount: number;
  readonly judge: (replies: readonly RespValue[]) => ReplyClass;
  readonly push: Operation | null;
}

/** A client that pipelines numbered commands and checks every reply. */
export class FaultClient {
  readonly ledgers: readonly ListLedger[];
  readonly #options: FaultClientOptions;
  #client: RawClient | null = null;
  #number = 0;

  constructor(options: FaultClientOptions) {
    this.#options = options;
    this.ledgers = KEYS.map((tag) => new ListLedger(`${tag}:list:${options.id}`));
  }

  /** Sends one pipeline and checks its replies. */
  async batch(): Promise<void> {
    const { random, counts, violations, id, timeoutMs } = this.#options;
    const client = await this.#connected();
    const requests = Array.from({ length: 1 + random.int(30) }, () => this.#next());
    const all = requests.map((one) => Array.from({ length: one.replyCount }, () => client.reply()));
    const settled = Promise.all(all.map((replies) => Promise.allSettled(replies)));
    const startMs = performance.now();
    const bytes = Buffer.concat(requests.map((one) => one.bytes));
    const cut = random.int(bytes.length);
    const sent = client
      .send(bytes.subarray(0, cut))
      .then(() => client.send(bytes.subarray(cut)))
      .catch(() => undefined);
    const results = await within('replies', settled, timeoutMs).catch(() => null);
    if (results === null) {
      violations.push(`client ${id}: no reply within ${timeoutMs} ms`);
      await client.close();
      this.#client = null;
      return;
    }
    await sent;
    counts.slowestMs = Math.max(counts.slowestMs, Math.round(performance.now() - startMs));
    client.forgetReceived();
    requests.forEach((one, i) => this.#record(one, results[i] ?? []));
  }

  async close(): Promise<void> {
    await this.#client?.close();
  }

  async #connected(): Promise<RawClient> {
    if (this.#client !== null) return this.#client;
    const { address, id } = this.#options;
    this.#client = await RawClient.connect(address);
    if (id % 2 === 1) await this.#client.command('HELLO', '3');
    return this.#client;
  }

  #record(request: CheckedRequest, results: readonly PromiseSettledResult<RespValue>[]): void {
    const { counts, violations, id } = this.#options;
    const replies = results.flatMap((result) =>
      result.status === 'fulfilled' ? [result.value] : [],
    );
    if (replies.length < request.replyCount) {
      counts.closed++;
      this.#client = null;
      return;
    }
    const replyClass = request.judge(replies);
    if (request.push !== null && replyClass === 'right') request.push.outcome = 'acknowledged';
    if (request.push !== null && replyClass === 'never') request.push.outcome = 'rejected';
    if (replyClass === 'wrong') {
      const got = JSON.stringify(replies).slice(0, 300);
      violations.push(`client ${id}: ${request.bytes.toString().slice(0, 120)} got ${got}`);
    } else counts[replyClass]++;
  }

  #next(): CheckedRequest {
    const { random, id, isStandalone } = this.#options;
    const token = `t${id}-${this.#number++}`;
    const ledger = random.pick(this.ledgers);
    const { key } = ledger;
    switch (random.int(isStandalone ? 9 : 8)) {
      case 0:
        return single(['PING', token], (reply) => isText(reply, token));
      case 1: {
        const size = random.chance(0.05) ? 50_000 + random.int(200_000) : random.int(200);
        const value = `${token}:${'x'.repeat(size)}`;
        const args = ['EVAL_RO', ECHO_SCRIPT, '1', key, value];
        return single(args, (reply) => isText(reply, value));
      }
      case 2:
      case 3:
        return single(['LLEN', key], (reply) => ledger.accepts(toNumber(reply)));
      case 4:
        return this.#transaction(ledger, token);
      case 5: {
        const args = ['EVAL', PUSH_SCRIPT, '1', key, token];
        return written(ledger, token, args, (reply) => isText(reply, token));
      }
      case 6:
        return random.chance(0.1)
          ? single(['BLPOP', `${key}:none`, '0.01'], (reply) => reply.type === 'null')
          : single(['ECHO', token], (reply) => isText(reply, token));
      case 8: {
        const keys = this.ledgers.map((other) => `${other.key}:none`);
        return single(['EXISTS', ...keys], (reply) => toNumber(reply) === 0);
      }
      default:
        return written(ledger, token, ['RPUSH', key, token], (reply) =>
          ledger.accepts(toNumber(reply)),
        );
    }
  }

  #transaction(ledger: ListLedger, token: string): CheckedRequest {
    const commands = [['MULTI'], ['RPUSH', ledger.key, token], ['LLEN', ledger.key], ['EXEC']];
    return {
      bytes: Buffer.concat(commands.map((args) => encodeCommand(args))),
      replyCount: 4,
      judge: ([ok, first, second, last]) => {
        const isQueued = isText(ok, 'OK') && isText(first, 'QUEUED') && isText(second, 'QUEUED');
        if (!isQueued || last === undefined) return 'wrong';
        return judge(last, (reply) => {
          if (reply.type !== 'array') return false;
          const [pushed, length] = reply.items.map((item) => toNumber(item));
          return pushed === length && ledger.accepts(pushed ?? Number.NaN);
        });
      },
      push: ledger.push(token),
    };
  }
}

function single(args: readonly string[], isRight: (reply: RespValue) => boolean): CheckedRequest {
  return {
    bytes: encodeCommand(args),
    replyCount: 1,
    judge: ([reply]) => (reply === undefined ? 'wrong' : judge(reply, isRight)),
    push: null,
  };
}

function written(
  ledger: ListLedger,
  value: string,
  args: readonly string[],
  isRight: (reply: RespValue) => boolean,
): CheckedRequest {
  return { ...single(args, isRight), push: ledger.push(value) };
}
