import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, it, onTestFinished, vi } from 'vitest';
import { GoalChecker } from './goal-checker.ts';

function createChecker(): GoalChecker {
  const folder = mkdtempSync(`${tmpdir()}/recorded-`);
  writeFileSync(`${folder}/test.json`, '{"slow":2,"errors":5}');
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => {
    write.mockRestore();
    rmSync(folder, { recursive: true });
  });
  return new GoalChecker('test', folder);
}

it.each([
  ['other', 1, '1.00', 0],
  ['other', 1.1, '1.10 (failed)', 1],
  ['slow', 2.5, '2.50 (missed)', 0],
  ['slow', 2.7, '2.70 (failed)', 1],
  ['slow', Number.NaN, ' (failed)', 1],
])('judges %s at %d', (name, value, cell, exitCode) => {
  const goals = createChecker();
  expect([goals.check(name, value, 1), goals.finish()]).toEqual([cell, exitCode]);
});

it('prints the distance to a goal, and excuses no error', () => {
  const goals = createChecker();
  goals.check('slow', 2, 0.5);
  goals.requireNone('errors', 1);
  expect(goals.missed).toEqual([
    'missed: slow: 2.00, which is 4.00 times the goal of 0.50 (recorded: 2)',
    'FAILED: errors: 1',
  ]);
  expect(goals.finish()).toBe(1);
});
