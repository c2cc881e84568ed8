// Generates the commands of one connection, each with a check of its reply. The database and the user are predicted when
// a command is generated, and the state of the lists is updated when its reply is checked.
import { getReplyText, type RespValue } from '@undermoon/resp';
import type { SeededRandom } from '@undermoon/testkit';
import { type Area, AREAS, CALLS, DEFAULT_USER, PASSWORD, type User, USERS } from './commands.ts';
import type { ListModel, Model } from './model.ts';

/** Databases 1 to 3 are on different shards, and 15 has another number on the servers. */
const DATABASES = [0, 0, 1, 2, 3, 15];
const FIRST_OWN_DATABASE = 4;
/** Each is on another of three shards. */
const TAGS = ['a', 'b', 'c'];
const DENIED = /^NOPERM|can't access|no permissions/i;
const NOT_EXECUTED =
  /^(?:CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|READONLY|NOSCRIPT|EXECABORT)\b|was not (?:called|sent)/;
const MAYBE_EXECUTED = /may have been executed/;

type Args = readonly string[];
/** `undefined` if the connection was closed first. */
type Reply = RespValue | undefined;

/** Commands that are sent together. */
export interface Step {
  readonly commands: readonly Args[];
  /** What another connection must send as the default user, to unblock the commands. */
  readonly wakeUp?: readonly Args[];
  /** Checks the reply to the last command, and returns the problem or `null`. */
  check(reply: Reply): string | null;
}

interface Write extends Step {
  /** Whether the proxy itself rejects it, and so aborts a transaction. */
  readonly isRejected: boolean;
}

export interface SessionOptions {
  /** From 0 to 10. */
  readonly id: number;
  readonly random: SeededRandom;
  readonly model: Model;
  /** Whether servers and connections may fail. Otherwise every command must succeed unless it is denied. */
  readonly hasFaults: boolean;
  /** Returns a higher number each time. */
  readonly nextValue: () => string;
}

/** The session of a connection that has just logged in as the default user. */
export class RandomSession {
  readonly #options: SessionOptions;
  readonly #random: SeededRandom;
  #database = 0;
  #user: User = DEFAULT_USER;
  readonly #watched = new Set<ListModel>();
  #hasChangedWatched = false;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#random = options.random;
  }

  /** Returns the next steps. Their replies must be checked in order. */
  generate(): readonly Step[] {
    const roll = this.#random.int(100);
    if (roll < 10) return [this.#select()];
    if (roll < 18) return [this.#logIn()];
    if (roll < 20) return this.#reset();
    if (roll < 23) return [this.#watch()];
    if (roll < 34) return [this.#transact()];
    if (roll < 37) return this.#block();
    if (roll < 38) return this.#flush();
    return [roll < 50 ? this.#read() : this.#write(this.#random.pick(TAGS))];
  }

  #select(
    database: number = this.#random.pick([...DATABASES, FIRST_OWN_DATABASE + this.#options.id]),
  ): Step {
    this.#database = database;
    return expectSuccess(['SELECT', `${this.#database}`]);
  }

  #logIn(user: User = this.#random.pick(USERS)): Step {
    const isSameTenant = user.grant?.keyPrefix === this.#user.grant?.keyPrefix;
    this.#user = user;
    const hello = this.#random.pick([[], [], ['HELLO', '2'], ['HELLO', '3']]);
    const step = expectSuccess([...hello, 'AUTH', user.name, PASSWORD]);
    return isSameTenant ? step : this.#endingWatch(step);
  }

  #reset(): Step[] {
    this.#database = 0;
    const push = ['RPUSH', this.#getKey('a', 'a'), this.#options.nextValue()];
    return [
      this.#endingWatch(expectSuccess(['RESET'])),
      expectError(push, /^NOAUTH/),
      this.#logIn(),
    ];
  }

  #endingWatch(step: Step): Step {
    const check = (reply: Reply): string | null => {
      this.#unwatch();
      return step.check(reply);
    };
    return { ...step, check };
  }

  #watch(): Step {
    const key = this.#pickAllowedKey();
    const list = this.#getList(key);
    const check = (reply: Reply): string | null => {
      // All watched keys must be on one server. A WATCH that has failed may count too.
      const mayBeWatching = this.#watched.size > 0 || this.#options.hasFaults;
      if (!isSuccess(reply))
        return mayBeWatching && reply?.value.startsWith('CROSSSLOT') === true
          ? null
          : this.#checkFailure(reply);
      this.#watched.add(list);
      return null;
    };
    return { commands: [['WATCH', key]], check };
  }

  #unwatch(): void {
    this.#watched.clear();
    this.#hasChangedWatched = false;
  }

  #read(): Step {
    const key = this.#pickAllowedKey();
    const list = this.#getList(key);
    const call = this.#random.pick([
      ['LLEN'],
      ['EVAL_RO', "return redis.call('LLEN', KEYS[1])", '1'],
    ]);
    const check = (reply: Reply): string | null =>
      reply?.type === 'integer' ? list.checkLength(Number(reply.value)) : this.#checkFailure(reply);
    return { commands: [[...call, key]], check };
  }

  #write(tag: string): Write {
    const { areas, grant } = this.#user;
    // A tenant cannot combine COPY with a script.
    if (grant?.keyPrefix === undefined && this.#random.chance(0.05))
      return this.#copyNothing(this.#getKey(areas[0], tag));
    const area = this.#random.pick([...areas, ...AREAS]);
    const [key, value] = [this.#getKey(area, tag), this.#options.nextValue()];
    const call = this.#random.chance(0.4) ? null : this.#random.pick(CALLS);
    const keys =
      this.#database !== 0 && this.#random.chance(0.2) ? [] : [this.#getKey(areas[0], tag)];
    const commands = [
      [...(call === null ? ['RPUSH'] : [...call, `${keys.length}`, ...keys]), key, value],
    ];
    if (areas.includes(area)) {
      const list = this.#getList(key);
      return { commands, isRejected: false, check: (reply) => this.#record(list, value, reply) };
    }
    const check = (reply: Reply): string | null => {
      if (isSuccess(reply)) return 'expected a denial';
      return DENIED.test(reply?.value ?? '') ? null : this.#checkFailure(reply);
    };
    return { commands, isRejected: call === null, check };
  }

  /** Needs more rights than a script that runs unwrapped has. */
  #copyNothing(key: string): Write {
    const check = (reply: Reply): string | null =>
      getReplyText(reply) === '0' ? null : this.#checkFailure(reply);
    return { commands: [['COPY', `${key}:missing`, key]], isRejected: false, check };
  }

  #transact(): Step {
    const tag = this.#random.pick(TAGS);
    const writes = Array.from({ length: 1 + this.#random.int(3) }, () =>
      this.#write(this.#database === 0 ? tag : this.#random.pick(TAGS)),
    );
    const check = (reply: Reply): string | null => {
      const [isWatching, mustAbort] = [this.#watched.size > 0, this.#hasChangedWatched];
      this.#unwatch();
      if (writes.some(({ isRejected }) => isRejected))
        return isSuccess(reply) ? 'expected EXECABORT' : null;
      // A watch also ends when its key moves to another server.
      if (reply?.type === 'null')
        return isWatching || this.#options.hasFaults ? null : 'no key was watched';
      if (reply?.type === 'array' && mustAbort) return 'a watched key has changed';
      const problems = writes.map((write, i) =>
        write.check(reply?.type === 'array' ? reply.items[i] : reply),
      );
      return problems.find((problem) => problem !== null) ?? null;
    };
    return {
      commands: [['MULTI'], ...writes.flatMap(({ commands }) => commands), ['EXEC']],
      check,
    };
  }

  #block(): Step[] {
    const { hasFaults, nextValue } = this.#options;
    const [key, value] = [this.#pickAllowedKey(), nextValue()];
    const source = `${key}:${value}`;
    const [list, queue] = [this.#getList(key), this.#getList(source)];
    if (hasFaults) queue.allow(value);
    const check = (reply: Reply): string | null =>
      hasFaults && reply?.type === 'null' ? null : this.#record(list, value, reply);
    const commands = [['BLMOVE', source, key, 'LEFT', 'RIGHT', hasFaults ? '0.1' : '0']];
    const wakeUp = [
      ['SELECT', `${this.#database}`],
      ['RPUSH', queue.key, value],
    ];
    return [{ commands, wakeUp, check }];
  }

  /** The model has no room for a flush with an unknown outcome. */
  #flush(): Step[] {
    const { id, hasFaults, model } = this.#options;
    const database = FIRST_OWN_DATABASE + id;
    if (hasFaults) return [];
    const flush = this.#random.pick([['FLUSHDB'], ['EVAL', "return redis.call('FLUSHDB')", '0']]);
    const check = (reply: Reply): string | null => {
      model.flush(database);
      return expectSuccess(flush).check(reply);
    };
    return [this.#logIn(DEFAULT_USER), this.#select(database), { commands: [flush], check }];
  }

  /** Records the outcome of a write that is allowed. Its reply is the length of the list, or the value. */
  #record(list: ListModel, value: string, reply: Reply): string | null {
    if (!isSuccess(reply)) {
      if (!NOT_EXECUTED.test(reply?.value ?? '')) list.allow(value);
      return this.#checkFailure(reply);
    }
    this.#hasChangedWatched ||= this.#watched.has(list);
    if (reply.type === 'integer') return list.acknowledge(value, Number(reply.value));
    return getReplyText(reply) === value ? list.acknowledge(value, null) : 'unexpected reply';
  }

  #checkFailure(reply: Reply): string | null {
    if (isSuccess(reply)) return 'unexpected reply';
    if (!this.#options.hasFaults) return 'failed without a fault';
    const isKnown =
      reply === undefined || [NOT_EXECUTED, MAYBE_EXECUTED].some((text) => text.test(reply.value));
    return isKnown ? null : 'unexpected error';
  }

  #getKey(area: Area, tag: string): string {
    return `${area}:{${tag}}${this.#options.id}`;
  }

  #pickAllowedKey(): string {
    return this.#getKey(this.#random.pick(this.#user.areas), this.#random.pick(TAGS));
  }

  #getList(key: string): ListModel {
    return this.#options.model.getList(this.#database, (this.#user.grant?.keyPrefix ?? '') + key);
  }
}

function isSuccess(reply: Reply): reply is Exclude<RespValue, { type: 'error' }> {
  return reply !== undefined && reply.type !== 'error';
}

function expectSuccess(args: Args): Step {
  return {
    commands: [args],
    check: (reply) => (reply?.type === 'error' ? 'expected success' : null),
  };
}

function expectError(args: Args, error: RegExp): Step {
  const check = (reply: Reply): string | null =>
    isSuccess(reply) || (!error.test(reply?.value ?? '') && reply !== undefined)
      ? `expected ${error}`
      : null;
  return { commands: [args], check };
}
