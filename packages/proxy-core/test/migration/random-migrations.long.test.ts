import { CheckedWriter, type SeededRandom, seededRandom } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import {
  MigrationFixture,
  type PlannedMigration,
  pollUntil,
  getReplyValue,
} from './migration-fixture.ts';
import { PRODUCTION_DEFAULTS } from '../program-proxy.ts';

const PROXIES = 3;
/** Slot ranges that migrate as units. */
const PARTS = ['0-4095', '4096-8191', '8192-12287', '12288-16383'];
const WORKERS = 8;

/** A minimal broker that assigns slots and commits the migrations that proxies report. */
class FakeBroker {
  readonly #fixture: MigrationFixture;
  readonly #random: SeededRandom;
  readonly #owners = PARTS.map(() => 0);
  #moves: (PlannedMigration & { readonly part: number })[] = [];

  constructor(fixture: MigrationFixture, random: SeededRandom) {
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

  /** Replans the migrations, as after a failover on either side. */
  renew(): void {
    this.#moves = this.#moves.map((move) => ({ ...move, epoch: this.#fixture.epoch + 1 }));
  }

  async cancel(): Promise<void> {
    const move = this.#moves[0];
    if (move === undefined) return;
    const args = ['MIGRATING', '1', move.range, ...this.#fixture.buildMigrationArgs(move)];
    const reply = await this.#fixture.query(move.from, 'UMCTL', 'CANCELMGR', 'test', ...args);
    if (getReplyValue(reply) === 'CANCELLED')
      this.#moves = this.#moves.filter((other) => other !== move);
  }

  async commit(): Promise<void> {
    for (let proxy = 0; proxy < PROXIES; proxy++) {
      const finished = await this.#fixture.finished(proxy);
      for (const move of this.#moves) {
        const task = ['1', move.range, ...this.#fixture.buildMigrationArgs(move)].join(' ');
        if (!finished.some((text) => text.endsWith(task))) continue;
        this.#owners[move.part] = move.to;
        this.#moves = this.#moves.filter((other) => other !== move);
      }
    }
  }

  /** Sends the metadata to the proxies in random order, as coordinators may. */
  async sendMetadata(): Promise<void> {
    const owned = Array.from({ length: PROXIES }, (_, proxy) =>
      PARTS.filter(
        (_part, part) =>
          this.#owners[part] === proxy && !this.#moves.some((move) => move.part === part),
      ),
    );
    const order = Array.from({ length: PROXIES }, (_, proxy) => proxy);
    if (this.#random.chance(0.5)) order.reverse();
    await this.#fixture.sendMetadata(owned, this.#moves, order);
  }
}

test.each([1, 2, 3])(
  'applies every write exactly once under random migrations, cancellations, replans and restarts (seed %i)',
  { timeout: 120_000 },
  async (seed) => {
    const random = seededRandom(seed);
    const fixture = await MigrationFixture.start(PROXIES, PRODUCTION_DEFAULTS);
    try {
      const broker = new FakeBroker(fixture, random.fork('broker'));
      await broker.sendMetadata();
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
        await broker.sendMetadata();
      }
      await pollUntil(async () => {
        await broker.commit();
        await broker.sendMetadata();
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
