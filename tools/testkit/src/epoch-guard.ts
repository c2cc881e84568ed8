// A broker whose epoch decreases has lost confirmed changes. That fails every test, whatever else it checks.
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const RECORDER = fileURLToPath(new URL('record-epochs.cjs', import.meta.url));

/** Records the decreases in this process, and in those that inherit its environment from now on. */
export function recordEpochs(): void {
  const { NODE_OPTIONS: options = '' } = process.env;
  const flag = `--require=${JSON.stringify(RECORDER)}`;
  if (!options.includes(flag)) process.env['NODE_OPTIONS'] = `${options} ${flag}`.trim();
  process.env['TEST_EPOCH_REPORT'] = path.join(tmpdir(), `undermoon-epochs-${randomUUID()}`);
  createRequire(import.meta.url)(RECORDER);
}

/** Throws if an epoch has decreased since the last call. */
export function checkEpochs(): void {
  const { TEST_EPOCH_REPORT: file = '' } = process.env;
  if (!existsSync(file)) return;
  const report = readFileSync(file, 'utf8');
  rmSync(file);
  throw new Error(report.trim());
}

/** Makes a suite that runs without Vitest exit with 1 if an epoch decreases. */
export function guardEpochsUntilExit(): void {
  recordEpochs();
  process.on('exit', () => {
    try {
      checkEpochs();
    } catch (error) {
      console.error(String(error));
      process.exitCode = 1;
    }
  });
}
