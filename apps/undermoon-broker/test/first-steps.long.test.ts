import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { findEngine } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

const APPS = path.join(import.meta.dirname, '../..');
const SCRIPT = `
node "$1/undermoon-broker/dist/cli.js" --address 127.0.0.1:0 > output &
until grep -q 'cluster create' output; do sleep 0.1; done
eval "$(sed '1,/by hand/d' output)" || exit
export UNDERMOON_BROKER=$(sed -n 's/.* listening on //p' output)
until node "$1/undermoon/dist/cli.js" status | grep 'demo: healthy'; do sleep 1; done`;

it('prints commands that build a healthy cluster when pasted', { timeout: 90_000 }, async () => {
  const cwd = mkdtempSync(path.join(tmpdir(), 'undermoon-first-steps-'));
  symlinkSync(findEngine().path, path.join(cwd, 'redis-server'));
  const env = { PATH: `${cwd}:${process.env['PATH']}`, TMPDIR: cwd };
  const shell = spawn('sh', ['-c', SCRIPT, 'sh', APPS], {
    cwd,
    env,
    detached: true,
    stdio: 'ignore',
  });
  onTestFinished(() => {
    process.kill(-shell.pid!, 'SIGKILL');
    rmSync(cwd, { recursive: true, maxRetries: 3 });
  });
  expect(await once(shell, 'exit')).toEqual([0, null]);
});
