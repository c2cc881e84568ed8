import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, vi } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import {
  MigrationFixture,
  type PlannedMigration,
  pollUntil,
  getReplyValue,
} from './migration-fixture.ts';

/** The tag `{a}` is in these slots, `{b}` is not. */
export const MOVE: PlannedMigration = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
export const KEY_COUNT = 300;

/**
 * A migration from proxy 0 to proxy 1. The source server starts with keys `{a}1`, `{a}2` and so on, each set to its
 * number.
 */
export class LegacyMigration {
  readonly fixture: MigrationFixture;

  static async start(options: ProxyServerOptions = {}, count = 2): Promise<LegacyMigration> {
    // As docs/guides/upgrade-from-0.6.md requires.
    const compatible = { allowUnauthenticatedControl: !options.controlPassword, ...options };
    const migration = new LegacyMigration(await MigrationFixture.start(count, compatible));
    onTestFinished(() => migration.fixture.stop());
    await migration.server(
      0,
      'EVAL',
      `for i = 1, ${KEY_COUNT} do redis.call('SET', '{a}' .. i, i) end`,
      '0',
    );
    return migration;
  }

  private constructor(fixture: MigrationFixture) {
    this.fixture = fixture;
  }

  /** Sends the metadata from before the migration, which also cancels it. */
  rest(): Promise<void> {
    return this.fixture.sendMetadata(['0-16383', null]);
  }

  move(to?: readonly number[]): Promise<void> {
    return this.fixture.sendMetadata(['0-8191', null], [MOVE], to);
  }

  commit(to?: readonly number[]): Promise<void> {
    return this.fixture.sendMetadata(['0-8191', MOVE.range], [], to);
  }

  async proxy(index: number, ...args: string[]): Promise<unknown> {
    return getReplyValue(await this.fixture.query(index, ...args));
  }

  server(index: number, ...args: (string | Buffer)[]): Promise<unknown> {
    return this.#inDatabase('0', index, args);
  }

  /** Runs GET or SET on a server's migration record. */
  record(index: number, name: string, ...args: string[]): Promise<unknown> {
    return this.#inDatabase('1', index, [name, 'undermoon:migrations', ...args]);
  }

  waitUntilFinished(index: number): Promise<void> {
    return pollUntil(async () => (await this.fixture.finished(index)).length > 0);
  }

  async waitForStatus(index: number, pattern: RegExp): Promise<void> {
    const check = async (): Promise<void> => {
      expect(await this.proxy(index, 'UMCTL', 'MIGRATIONS')).toMatch(pattern);
    };
    await vi.waitFor(check, { timeout: 20_000 });
  }

  /**
   * Increments all keys in pipelines through a standalone port while `work` runs, and checks that no increment is
   * lost or repeated.
   */
  async underLoad(index: number, work: () => Promise<void>): Promise<void> {
    const state = { isOver: false };
    const count = async (part: number): Promise<void> => {
      const client = await RawClient.connect(this.fixture.proxies[index]?.standaloneAddress ?? '');
      for (let step = 0; !state.isOver; step++) {
        const number = 1 + ((4 * step + part) % KEY_COUNT);
        const last = number + 2 * Math.floor((4 * step) / KEY_COUNT);
        await client.send(`INCR {a}${number}\r\n`.repeat(2));
        expect((await client.replies(2)).map(getReplyValue)).toEqual([last + 1, last + 2]);
      }
      await client.close();
    };
    await Promise.all([...[0, 1, 2, 3].map(count), work().finally(() => (state.isOver = true))]);
  }

  async #inDatabase(
    database: string,
    index: number,
    args: readonly (string | Buffer)[],
  ): Promise<unknown> {
    const client = await RawClient.connect(this.fixture.redis[index]?.address ?? '');
    await client.command('SELECT', database);
    const reply = await client.command(...args);
    await client.close();
    return getReplyValue(reply);
  }
}

/** Returns a promise that never settles, to stall a scan. */
export function never(): Promise<void> {
  return new Promise(() => undefined);
}
