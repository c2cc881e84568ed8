import { expect, it } from 'vitest';
import { KeyTable } from './key-table.ts';

it('agrees with a Map while keys are added, changed and removed', () => {
  const [table, expected] = [new KeyTable(), new Map<string, number>()];
  let wrongCount = 0;
  for (let i = 0; i < 60_000; i++) {
    const key = `\xff${(i * i) % 20_011}`;
    const value = (i % 5) - 1;
    if (table.update(key, () => value) !== (expected.get(key) ?? 0)) wrongCount += 1;
    expected.set(key, value);
  }
  expect(wrongCount).toBe(0);
});
