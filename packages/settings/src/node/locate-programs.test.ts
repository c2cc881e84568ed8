import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

import { locatePrograms } from './locate-programs.ts';

it('names each program so that another terminal can run it', () => {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon-locate-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const file of [
    'bin/undermoon-broker',
    '.bin/undermoon-proxy',
    'undermoon-proxy/dist/cli.js',
  ]) {
    mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    writeFileSync(path.join(root, file), '');
  }
  const text = 'Run undermoon-proxy:\n  undermoon-broker\n  undermoon-proxy &\n  until undermoon';
  const env = { PATH: `${root}/.bin:${root}/bin`, npm_command: 'exec' };
  expect(locatePrograms(text, `${root}/undermoon-proxy/dist/cli.js`, env).split('\n')).toEqual([
    'Run undermoon-proxy:',
    '  undermoon-broker',
    `  node ${root}/undermoon-proxy/dist/cli.js &`,
    '  until npx --yes undermoon',
  ]);
});
