import { type SeededRandom, within } from '@undermoon/testkit';
import type { Connection } from './connections.ts';
import type { GroupForm, GroupTurn, Step } from './group-forms.ts';
import { formatReply, OPEN_WRITES_MAX, readClockUs, TIMEOUT_MS } from './history.ts';

/** An entry of the history, as `checker/main.go` reads it. Failed reads are left out. */
export interface GroupOperation {
  readonly kind: 'group';
  readonly client: string;
  readonly form: string;
  /** The name of the group. */
  readonly key: string;
  readonly steps: readonly Step[];
  /** `null` if a write has failed, so that its outcome is unknown. */
  readonly reply: string | null;
  readonly startedUs: number;
  readonly endedUs: number;
}

/** Two hash tags, of different shards. */
export type TagPair = readonly [string, string];

/** Three keys, which the checker treats as one object. */
interface Group {
  readonly name: string;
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

  takeTurn(client: string, form: GroupForm, connection: Connection): Promise<unknown> {
    return form.run(this.#createTurn(client, form, connection, this.#chooseGroup(form)));
  }

  /** Runs a form on every group that was ever used. */
  async visitAll(client: string, form: GroupForm, connection: Connection): Promise<void> {
    for (const group of this.#groups)
      await form.run(this.#createTurn(client, form, connection, group));
  }

  #chooseGroup({ isRead }: GroupForm): Group {
    const tags = this.#random.pick(this.#pairs);
    const usable = this.#groups.filter(
      (group) => group.tags === tags && (isRead === true || group.openWrites < OPEN_WRITES_MAX),
    );
    if (usable.length >= GROUPS_IN_USE) return this.#random.pick(usable);
    const group = { name: `group:${this.#groups.length}`, tags, openWrites: 0 };
    this.#groups.push(group);
    return group;
  }

  #createTurn(client: string, form: GroupForm, connection: Connection, group: Group): GroupTurn {
    const { name, tags } = group;
    const [one, other] = [`${tags[0]}${name}:a`, `${tags[0]}${name}:b`];
    const far = `${tags[1]}${name}:c`;
    const orders = [
      [one, far, other],
      [far, one, other],
      [other, far, one],
      [far, other, one],
    ] as const;
    const record: GroupTurn['record'] = async (steps, send) => {
      const entry = { client, form: form.name, key: name, steps, startedUs: readClockUs() };
      const add = (reply: string | null): void =>
        void this.history.push({ kind: 'group', ...entry, reply, endedUs: readClockUs() });
      const isWrite = steps.some(([step]) => step !== 'get');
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
    return { connection, keys: this.#random.pick(orders), value: `${++this.#lastNumber}`, record };
  }
}
