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
  const text = 'Run undermoon-proxy:\n  undermoon-broker\n  undermoon-proxy &\n  undermoon';
  const env = { PATH: `${root}/.bin:${root}/bin`, npm_command: 'exec' };
  expect(locatePrograms(text, `${root}/undermoon-proxy/dist/cli.js`, env).split('\n')).toEqual([
    'Run undermoon-proxy:',
    '  undermoon-broker',
    `  node ${root}/undermoon-proxy/dist/cli.js &`,
    '  npx --yes undermoon',
  ]);
});

it('names the best Redis server that there is', () => {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon-locate-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const locateWith = (file: string): string => {
    mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    writeFileSync(path.join(root, file), '');
    return locatePrograms(' redis-server', `${root}/apps/a/dist/cli.js`, { PATH: root }).trim();
  };
  const bundled = `apps/@undermoon/valkey-${process.platform}-${process.arch}/bin/valkey-server`;
  expect(locateWith('other')).toBe('redis-server');
  for (const file of ['.tools/bin/redis-server', bundled])
    expect(locateWith(file)).toContain(`${root}/${file}`);
  for (const name of ['valkey-server', 'redis-server']) expect(locateWith(name)).toBe(name);
});
