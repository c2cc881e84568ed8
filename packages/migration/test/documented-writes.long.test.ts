import {
  chooseSeed,
  findRedis8,
  findValkey,
  listDocumentedWrites,
  seededRandom,
} from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { TransferFixture, fill } from './transfer-fixture.ts';
import { ADD, limits, startUnderWrites } from './write-patterns.ts';

const seed = chooseSeed(process.env['TRANSFER_SEED']);
console.log(`documented-writes.long.test.ts: TRANSFER_SEED=${seed}`);

const DONE = { ok: true, value: undefined };
const LONG = { timeoutMs: 30_000 };
/** Runs a command and then restores the first key if it is no longer large. */
const KEEP_LARGE = `
redis.pcall(unpack(ARGV))
if (redis.call('MEMORY', 'USAGE', KEYS[1]) or 0) <= ${limits.valueBytesMax} then
  redis.call('COPY', KEYS[2], KEYS[1], 'REPLACE')
end`;

describe.for([
  ['Redis 8', findRedis8()],
  ['Valkey', findValkey()],
] as const)('large values of %s', ([, engine]) => {
  describe.skipIf(engine === null)('under writes', () => {
    const fixture = new TransferFixture({ engine: engine ?? undefined });

    it('are copied exactly for every command in COMMAND DOCS', async () => {
      const { source } = fixture;
      const writes = await listDocumentedWrites(source);
      expect(writes.length).toBeGreaterThan(90);
      for (const [group, add] of Object.entries(ADD))
        await fill(source, 200, (index) => add(`${group}:{b}`, `${index + 1}`));
      await source.command('XGROUP', 'CREATE', 'stream:{b}', 'group', '0');
      const random = seededRandom(seed);
      let count = 0;
      const next = (): string[] => {
        const write = writes[count++ % writes.length]!;
        const { name, group } = write;
        const type = group === 'bitmap' ? 'string' : group in ADD ? group : 'sorted-set';
        const [large, other] = [`${name}:{b}`, `${name}:other:{b}`];
        const args = write.generate(random, [large, large, large, other]);
        return ['EVAL', KEEP_LARGE, '2', large, `${type}:{b}`, ...args];
      };
      await fill(source, writes.length, next);
      await using transfer = await startUnderWrites(fixture, next);
      expect(await transfer.finish(LONG)).toEqual(DONE);
      expect(transfer.progress.restarts).toBe(0);
      expect(await fixture.findMismatches()).toEqual([]);
    }, 300_000);
  });
});
