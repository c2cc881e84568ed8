import { BackupError } from '@undermoon/backup';
import { expect, it, vi } from 'vitest';

import { BackupOutput, explainBackupError } from './output.ts';

it('logs progress every five seconds, with the time left in the current phase', () => {
  using now = vi.spyOn(performance, 'now');
  using write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const { onProgress } = new BackupOutput(false);
  const steps = [
    [0, 'replay', 0],
    [1, 'replay', 5],
    [5, 'replay', 25],
    [8, 'import', 0],
    [10, 'import', 50],
  ] as const;
  for (const [seconds, phase, doneBytes] of steps) {
    now.mockReturnValue(1000 * seconds);
    onProgress({ phase, doneBytes, totalBytes: 100 });
  }
  expect(write.mock.calls.flat()).toEqual([
    'replay: 25 % of 100 B, about 15 s left\n',
    'import: 50 % of 100 B, about 2 s left\n',
  ]);
});

it('names flags instead of options, and leaves paths alone', () => {
  const error = new BackupError('STALE', 'options.allowStale, options.maxAgeMs, /options.key');
  expect(() => explainBackupError(error)).toThrow('--allow-stale, --max-age, /options.key');
});

it('says how to get past a damaged object', () => {
  const error = new BackupError('DAMAGED', 'logs/1 is missing');
  expect(() => explainBackupError(error)).toThrow('backup verify');
});
