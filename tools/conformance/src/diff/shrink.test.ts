import { expect, test } from 'vitest';
import { type Batch, createSingleUnit, createRequest, formatProgram } from './program.ts';
import { shrink } from './shrink.ts';

function createBatch(...names: readonly string[]): Batch {
  const units = names.map((name) =>
    createSingleUnit(0, createRequest([Buffer.from(name)], false), 'exact', []),
  );
  return { units, cutSeed: 1 };
}

const PROGRAM = Array.from({ length: 40 }, (_, i) => createBatch(`a${i}`, `b${i}`, `c${i}`));

test('keeps only the required requests, unpipelined', async () => {
  const found = await shrink(
    PROGRAM,
    (program) => Promise.resolve(/b3 .*c20/.test(formatProgram(program).join(' '))),
    500,
  );
  expect(formatProgram(found)).toEqual(['[0] b3', '[0] c20']);
  expect(found.map(({ units }) => units.length)).toEqual([1, 1]);
});

test('keeps a pipeline that is required to reproduce the difference', async () => {
  const found = await shrink(
    PROGRAM,
    (program) =>
      Promise.resolve(
        program.some((batch) => {
          const text = formatProgram([batch]).join(' ');
          return text.includes('a5') && text.includes('c5');
        }),
      ),
    500,
  );
  expect(formatProgram(found)).toEqual(['[0] a5', '[0] c5']);
  expect(found).toHaveLength(1);
});

test('returns the best program so far at the attempt limit', async () => {
  let tries = 0;
  const found = await shrink(
    PROGRAM,
    () => {
      tries++;
      return Promise.resolve(false);
    },
    3,
  );
  expect(tries).toBe(3);
  expect(found).toEqual(PROGRAM);
});
