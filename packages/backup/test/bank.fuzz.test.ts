// Random transfers between accounts on three shards, whose steps interleave with the samples of the archiver.
import { keySlot } from '@undermoon/slots';
import { chooseSeed, seededRandom, sizeForTier, type SeededRandom } from '@undermoon/testkit';
import { expect, it } from 'vitest';

import { ScriptedArchive } from './scripted-archive.ts';
import { addShard, exportStrings, listWrites } from './scripted-shards.ts';
import { createTransaction, type Command } from './transaction-commands.ts';

const SHARD_SLOTS = 5462;
const ACCOUNTS = Array.from({ length: 12 }, (_, i) => `account${i}`);
const BALANCE = 1000;
const CLIENTS = 5;
const ROUNDS = sizeForTier({ full: 6, long: 150 });

const getShard = (key: string): number => Math.floor(keySlot(key) / SHARD_SLOTS);
const sum = (values: readonly unknown[]): number =>
  values.reduce<number>((a, b) => a + Number(b), 0);

/** The commit protocol, with one step per turn of a random client. */
class Bank {
  /** What each shard has written and not yet archived. */
  readonly logs: Command[][] = [[], [], []];
  readonly #balances = new Map(ACCOUNTS.map((key) => [key, BALANCE]));
  readonly #locked = new Set<string>();
  readonly #random: SeededRandom;
  readonly #clients = Array.from({ length: CLIENTS }, () => this.#runClient());
  #lastId = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
    for (const key of ACCOUNTS) this.#write(key, [`SET ${key} ${BALANCE}`]);
  }

  advance(): void {
    for (let left = this.#random.int(40); left > 0; left--) this.#random.pick(this.#clients).next();
  }

  *#runClient(): Generator<void> {
    for (;;) {
      yield;
      const keys = [...new Set(Array.from({ length: 3 }, () => this.#random.pick(ACCOUNTS)))];
      const spread = keys.filter(
        (key, i) => keys.findIndex((one) => getShard(one) === getShard(key)) === i,
      );
      if (spread.length < 2 || spread.some((key) => this.#locked.has(key))) continue;
      for (const key of spread) this.#locked.add(key);
      yield* this.#transfer(spread);
    }
  }

  /** The first account pays the others. */
  *#transfer(keys: readonly string[]): Generator<void> {
    const amount = 1 + this.#random.int(50);
    const getChange = (i: number): number => (i === 0 ? -amount * (keys.length - 1) : amount);
    const sets = keys.map((key, i) => `SET ${key} ${this.#balances.get(key)! + getChange(i)}`);
    const home = this.#random.int(2) === 0 ? keys[0] : undefined;
    const parts = keys.map((key, i): [string, Command[]] => [
      key,
      home ? [] : [`INCRBY ${key} ${getChange(i)}`],
    ]);
    const sides = createTransaction(
      `${++this.#lastId}`,
      Object.fromEntries(parts),
      home ? { home } : {},
    ).map((participant, i) => ({ participant, key: keys[i]!, set: sets[i]! }));
    const prepared = this.#shuffle(sides.filter(({ key }) => key !== home));
    const refusing = this.#random.int(8) === 0 ? prepared.pop() : undefined;
    for (const { participant, key } of prepared) yield this.#write(key, participant.prepare);
    if (refusing !== undefined) {
      yield this.#write(refusing.key, refusing.participant.refuse);
      for (const { participant, key } of prepared) yield this.#write(key, participant.remove);
      for (const key of keys) this.#locked.delete(key);
      return;
    }
    for (const [i, key] of keys.entries())
      this.#balances.set(key, this.#balances.get(key)! + getChange(i));
    if (home !== undefined) {
      const writeBacks = Object.fromEntries(prepared.map(({ key, set }) => [key, [set]]));
      const effects = [...sets, ...prepared.map(({ key }) => `UNLINK ${key}`)];
      this.#locked.delete(home);
      yield this.#write(home, sides[0]!.participant.commit(effects, writeBacks));
    }
    for (const { participant, key, set } of this.#shuffle(prepared)) {
      this.#locked.delete(key);
      yield this.#write(key, participant.run(set));
    }
    for (const { participant, key } of this.#shuffle(sides))
      yield this.#write(key, participant.remove);
  }

  #write(key: string, commands: readonly Command[]): void {
    this.logs[getShard(key)]!.push(...commands);
  }

  #shuffle<T>(items: readonly T[]): T[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.#random.int(rest.length), 1));
  }
}

const seed = chooseSeed(process.env['FUZZ_SEED']);

it(
  `has the same total at every point, and before any write (seed ${seed})`,
  { timeout: 600_000 },
  async () => {
    const random = seededRandom(seed);
    const bank = new Bank(random.fork('bank'));
    const archive = new ScriptedArchive();
    const shards = [];
    for (const first of [0, SHARD_SLOTS, 2 * SHARD_SLOTS])
      shards.push(await addShard(archive, [[first, Math.min(first + SHARD_SLOTS - 1, 16_383)]]));
    // A write is refused as a position if its transaction began before the first point.
    for (const [index, shard] of shards.entries()) {
      await archive.append(shard, ...bank.logs[index]!.splice(0));
      shard.settledOffset = shard.end;
    }
    await archive.mark(...shards);
    const times: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      for (const isFirstPass of [true, false]) {
        const offset = random.int(3);
        for (const index of [offset, (offset + 1) % 3, (offset + 2) % 3]) {
          bank.advance();
          const [shard, commands] = [shards[index]!, bank.logs[index]!.splice(0)];
          if (commands.length > 0) await archive.append(shard, ...commands);
          if (isFirstPass) shard.settledOffset = shard.end;
        }
      }
      times.push(archive.time);
      await archive.mark(...shards);
    }
    const writes = await listWrites(archive);
    expect(new Set(writes.map(({ command }) => command))).toEqual(new Set(['SET']));
    const positions = times.slice(ROUNDS / 2).map(() => ({ before: random.pick(writes).position }));
    for (const point of [...times.map((at) => ({ at })), ...positions]) {
      const { values, problems } = await exportStrings(archive, point);
      expect({
        point,
        total: sum(Object.values(values)),
        problems: problems.filter((problem) => problem.includes('left out')),
      }).toEqual({ point, total: ACCOUNTS.length * BALANCE, problems: [] });
    }
  },
);
