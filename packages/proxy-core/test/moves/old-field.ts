import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, vi } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { MoveFixture, type PlannedMove, until, valueOf } from './move-fixture.ts';

/** The tag `{a}` is in these slots, `{b}` is not. */
export const MOVE: PlannedMove = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
export const KEY_COUNT = 300;

/** One move from proxy 0 to proxy 1. The source's server has `{a}1` and so on, each with its number. */
export class OldField {
  readonly fixture: MoveFixture;

  static async start(options: ProxyServerOptions = {}, count = 2): Promise<OldField> {
    const field = new OldField(await MoveFixture.start(count, options));
    onTestFinished(() => field.fixture.stop());
    await field.server(
      0,
      'EVAL',
      `for i = 1, ${KEY_COUNT} do redis.call('SET', '{a}' .. i, i) end`,
      '0',
    );
    return field;
  }

  private constructor(fixture: MoveFixture) {
    this.fixture = fixture;
  }

  /** The metadata before the move, or after it was cancelled. */
  rest(): Promise<void> {
    return this.fixture.tell(['0-16383', null]);
  }

  move(to?: readonly number[]): Promise<void> {
    return this.fixture.tell(['0-8191', null], [MOVE], to);
  }

  commit(to?: readonly number[]): Promise<void> {
    return this.fixture.tell(['0-8191', MOVE.range], [], to);
  }

  async proxy(index: number, ...words: string[]): Promise<unknown> {
    return valueOf(await this.fixture.ask(index, ...words));
  }

  server(index: number, ...words: (string | Buffer)[]): Promise<unknown> {
    return this.#inDatabase('0', index, words);
  }

  /** Runs GET or SET with the record of a server. */
  record(index: number, name: string, ...words: string[]): Promise<unknown> {
    return this.#inDatabase('1', index, [name, 'undermoon:moves', ...words]);
  }

  untilFinished(index: number): Promise<void> {
    return until(async () => (await this.fixture.finished(index)).length > 0);
  }

  async untilSaid(index: number, pattern: RegExp): Promise<void> {
    const check = async (): Promise<void> => {
      expect(await this.proxy(index, 'UMCTL', 'MOVES')).toMatch(pattern);
    };
    await vi.waitFor(check, { timeout: 20_000 });
  }

  /** Counts all keys up through a plain port, in pipelines, while `work` runs. Each reply has to be the next number. */
  async underLoad(index: number, work: () => Promise<void>): Promise<void> {
    const state = { isOver: false };
    const count = async (part: number): Promise<void> => {
      const client = await RawClient.connect(this.fixture.proxies[index]?.plainAddress ?? '');
      for (let step = 0; !state.isOver; step++) {
        const number = 1 + ((4 * step + part) % KEY_COUNT);
        const last = number + 2 * Math.floor((4 * step) / KEY_COUNT);
        await client.send(`INCR {a}${number}\r\n`.repeat(2));
        expect((await client.replies(2)).map(valueOf)).toEqual([last + 1, last + 2]);
      }
      await client.close();
    };
    await Promise.all([...[0, 1, 2, 3].map(count), work().finally(() => (state.isOver = true))]);
  }

  async #inDatabase(
    database: string,
    index: number,
    words: readonly (string | Buffer)[],
  ): Promise<unknown> {
    const client = await RawClient.connect(this.fixture.redis[index]?.address ?? '');
    await client.command('SELECT', database);
    const reply = await client.command(...words);
    await client.close();
    return valueOf(reply);
  }
}

/** For a scan that does not go on. */
export function never(): Promise<void> {
  return new Promise(() => undefined);
}
