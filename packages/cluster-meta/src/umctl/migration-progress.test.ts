import { expect, it } from 'vitest';
import { parseMigrationProgress } from './migration-progress.ts';

it.each([
  ['phase=copying listed=50 total=100 bytes=10', 0.5],
  ['phase=copying listed=100 total=100 bytes=10 large=30', 0.25],
  ['phase=copying listed=100 total=100 bytes=40 large=0', 0.99],
  ['phase=handed-over listed=0 total=0', 1],
])('estimates the progress of %s as %d', (line, done) => {
  expect(parseMigrationProgress(line).done).toBe(done);
});
