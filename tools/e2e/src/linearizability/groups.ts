import { type SeededRandom, within } from '@undermoon/testkit';
import type { Connection } from './connections.ts';
import { formatReply, OPEN_WRITES_MAX, readClockUs, TIMEOUT_MS } from './history.ts';

/**
 * What an operation does, in the terms of `checker/group.go`. `get`, `del`, `rename`, `move` and `count` add a word to
 * the reply. `expect` ends the operation with the reply `failed` unless the key has the value. `update` keeps a key's
 * time to live. An operation with `follow` takes effect after the one with the same `lead`.
 */
export type Step =
  | readonly ['get', key: string]
  | readonly ['del', ...keys: string[]]
  | readonly ['set' | 'update' | 'expect' | 'push', key: string, value: string]
  | readonly ['set-expiring', key: string, value: string, ttlMs: string]
  | readonly ['rename' | 'move', from: string, to: string]
  | readonly ['lead' | 'follow', pipeline: string]
  | readonly ['count' | 'flush'];

/** One step of a client. */
export interface GroupTurn {
  readonly connection: Connection;
  /** In a random order. The first two are on different shards, unless slots have moved. */
  readonly keys: readonly [string, string, string];
  /** The same keys in a fixed order: two with one hash tag, and one of another shard. */
  readonly near: readonly [string, string];
  readonly far: string;
  /** A value that has never been written. */
  readonly value: string;
  /** Records an operation and returns the words of its reply, unless `send` resolves with `null`: it was not executed. */
  readonly record: (
    steps: readonly Step[],
    send: () => Promise<readonly unknown[] | null>,
  ) => Promise<readonly string[]>;
}

/** A way to read or write a group, which the standalone port must run at one instant. */
export interface GroupForm {
  readonly name: string;
  readonly isRead?: boolean;
  run(turn: GroupTurn): Promise<unknown>;
}

/** A kind of group. */
export interface Family {
  readonly name: string;
  /** Reads all keys of a group. */
  readonly read: GroupForm;
  /** True if one group is all that the database has. */
  readonly isAlone?: boolean;
  /** True if any key may vanish at any time. */
  readonly mayEvict?: boolean;
}

/** An entry of the history, as `checker/main.go` reads it. Failed reads are left out. */
export interface GroupOperation {
  readonly kind: 'group';
  readonly client: string;
  readonly form: string;
  /** The name of the group. */
  readonly key: string;
  readonly steps: readonly Step[];
  readonly mayEvict: boolean;
  /** `null` if a write has failed, so that its outcome is unknown. */
  readonly reply: string | null;
  readonly startedUs: number;
  readonly endedUs: number;
}

/** Two hash tags, of different shards. */
export type TagPair = readonly [near: string, far: string];
export type Side = 'near' | 'far';

/** Three keys, which the checker treats as one object. */
export interface Group {
  readonly name: string;
  readonly family: Family;
  readonly tags: TagPair;
  /** The writes that are in flight or have failed. */
  openWrites: number;
}

/** With more than one, transactions are in flight while others wait for a lock. */
const GROUPS_IN_USE = 2;

/** The groups of keys, and the history of the operations on them. */
export class Groups {
  readonly history: GroupOperation[] = [];
  readonly #random: SeededRandom;
  readonly #groups: Group[] = [];
  #pairs: readonly TagPair[] = [['{a}', '{b}']];
  #lastNumber = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** Moves all clients to new groups. */
  useTags(pairs: readonly TagPair[]): void {
    this.#pairs = pairs;
  }

  /** Adds a group. `choose` returns it only if `tags` is the very array that `useTags` got. */
  create(family: Family, tags: TagPair): Group {
    const group = { name: `${family.name}:${this.#groups.length}`, family, tags, openWrites: 0 };
    this.#groups.push(group);
    return group;
  }

  choose(family: Family, { isRead }: GroupForm): Group {
    const tags = this.#random.pick(this.#pairs);
    const all = this.#groups.filter((group) => group.family === family);
    if (family.isAlone === true) return all[0] ?? this.create(family, tags);
    const usable = all.filter(
      (group) => group.tags === tags && (isRead === true || group.openWrites < OPEN_WRITES_MAX),
    );
    return usable.length >= GROUPS_IN_USE ? this.#random.pick(usable) : this.create(family, tags);
  }

  /** Reads every group that was ever used. */
  async readAll(client: string, connection: Connection): Promise<void> {
    for (const group of this.#groups)
      await this.takeTurn(client, group.family.read, connection, group);
  }

  /** @param side The shard of the first key. Default: any order of the keys. */
  takeTurn(
    client: string,
    form: GroupForm,
    connection: Connection,
    group: Group,
    side?: Side,
  ): Promise<unknown> {
    const { name, tags, family } = group;
    const [one, other] = [`${tags[0]}${name}:a`, `${tags[0]}${name}:b`];
    const far = `${tags[1]}${name}:c`;
    const orders = [
      [one, far, other],
      [far, one, other],
      [other, far, one],
      [far, other, one],
    ] as const;
    const keys = side === undefined ? this.#random.pick(orders) : orders[side === 'near' ? 0 : 1];
    const subject = { client, form: form.name, key: name, mayEvict: family.mayEvict === true };
    const record: GroupTurn['record'] = async (steps, send) => {
      const entry = { ...subject, steps, startedUs: readClockUs() };
      const add = (reply: string | null): void =>
        void this.history.push({ kind: 'group', ...entry, reply, endedUs: readClockUs() });
      const isWrite = steps.some(([step]) => step !== 'get' && step !== 'count');
      if (isWrite) group.openWrites++;
      const replies = await within(form.name, send(), TIMEOUT_MS).catch((error: unknown) => {
        if (isWrite) add(null);
        throw error;
      });
      if (isWrite) group.openWrites--;
      const words = replies?.map(formatReply) ?? [];
      if (replies !== null) add(words.join(' '));
      return words;
    };
    const value = `${++this.#lastNumber}`;
    return form.run({ connection, keys, near: [one, other], far, value, record });
  }
}
