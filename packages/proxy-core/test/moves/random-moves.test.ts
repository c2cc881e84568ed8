import { CheckedWriter, type SeededRandom, seededRandom } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { MoveFixture, type PlannedMove, until, valueOf } from './move-fixture.ts';

const PROXIES = 3;
/** Parts of the slots that are moved as wholes. */
const PARTS = ['0-4095', '4096-8191', '8192-12287', '12288-16383'];
const WORKERS = 8;

/** Says who owns the slots, as the broker would, and takes what proxies report. */
class ToyBroker {
  readonly #fixture: MoveFixture;
  readonly #random: SeededRandom;
  readonly #owners = PARTS.map(() => 0);
  #moves: (PlannedMove & { readonly part: number })[] = [];

  constructor(fixture: MoveFixture, random: SeededRandom) {
    this.#fixture = fixture;
    this.#random = random;
  }

  get isMoving(): boolean {
    return this.#moves.length > 0;
  }

  plan(): void {
    const part = this.#random.int(PARTS.length);
    if (this.#moves.some((move) => move.part === part)) return;
    const from = this.#owners[part] ?? 0;
    const to = (from + 1 + this.#random.int(PROXIES - 1)) % PROXIES;
    this.#moves.push({ part, range: PARTS[part] ?? '', from, to, epoch: this.#fixture.epoch + 1 });
  }

  /** As after a failover of either end. */
  renew(): void {
    this.#moves = this.#moves.map((move) => ({ ...move, epoch: this.#fixture.epoch + 1 }));
  }

  async cancel(): Promise<void> {
    const move = this.#moves[0];
    if (move === undefined) return;
    const words = ['MIGRATING', '1', move.range, ...this.#fixture.metaOf(move)];
    const reply = await this.#fixture.ask(move.from, 'UMCTL', 'CANCELMGR', 'test', ...words);
    if (valueOf(reply) === 'CANCELLED') this.#moves = this.#moves.filter((other) => other !== move);
  }

  async commit(): Promise<void> {
    for (let proxy = 0; proxy < PROXIES; proxy++) {
      const finished = await this.#fixture.finished(proxy);
      for (const move of this.#moves) {
        const task = ['1', move.range, ...this.#fixture.metaOf(move)].join(' ');
        if (!finished.some((text) => text.endsWith(task))) continue;
        this.#owners[move.part] = move.to;
        this.#moves = this.#moves.filter((other) => other !== move);
      }
    }
  }

  /** In any order, as coordinators do. */
  async tell(): Promise<void> {
    const owned = Array.from({ length: PROXIES }, (_, proxy) =>
      PARTS.filter(
        (_part, part) =>
          this.#owners[part] === proxy && !this.#moves.some((move) => move.part === part),
      ),
    );
    const order = Array.from({ length: PROXIES }, (_, proxy) => proxy);
    if (this.#random.chance(0.5)) order.reverse();
    await this.#fixture.tell(owned, this.#moves, order);
  }
}

test.each([1, 2, 3])(
  'whatever is moved, cancelled, planned anew and started again, no write is lost or done twice (seed %i)',
  { timeout: 120_000 },
  async (seed) => {
    const random = seededRandom(seed);
    const fixture = await MoveFixture.start(PROXIES);
    try {
      const broker = new ToyBroker(fixture, random.fork('broker'));
      await broker.tell();
      await using writer = new CheckedWriter({
        clients: {
          seeds: fixture.proxies.map(({ address }) => address),
          // A proxy that has just restarted has no metadata yet.
          retry: { errors: /^CLUSTERDOWN/, forMs: 30_000 },
        },
        prefix: 'random',
        workers: WORKERS,
        commands: ['RPUSH'],
      });
      for (let step = 0; step < 60; step++) {
        const action = random.int(10);
        if (action < 4) broker.plan();
        else if (action === 4) broker.renew();
        else if (action === 5) await broker.cancel();
        else if (action === 6) await fixture.restart(random.int(PROXIES));
        await broker.commit();
        await broker.tell();
      }
      await until(async () => {
        await broker.commit();
        await broker.tell();
        return !broker.isMoving;
      });
      await writer.verify(30_000);
      for (const error of writer.getErrors())
        expect(error).toHaveProperty('code', 'CONNECTION_FAILED');
      expect(writer.acknowledged).toBeGreaterThan(WORKERS * 10);
    } finally {
      await fixture.stop();
    }
  },
);
