// `pnpm e2e console` runs test/console.browser.test.ts, and passes its arguments to vitest.
import { spawnSync } from 'node:child_process';
import { SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { findChromium } from './console-page.ts';

if (findChromium() === null) {
  console.info('skipped: Chromium not found (set UNDERMOON_CHROMIUM to its path)');
  process.exitCode = SKIPPED_EXIT_CODE;
} else {
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    'console.browser',
    ...process.argv.slice(2),
  ];
  const cwd = new URL('../../../../', import.meta.url);
  const env = { ...process.env, UNDERMOON_TEST_TIERS: 'browser' };
  process.exitCode = spawnSync(process.execPath, args, { cwd, env, stdio: 'inherit' }).status ?? 1;
}
