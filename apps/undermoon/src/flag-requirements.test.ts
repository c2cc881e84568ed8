import { expect, test } from 'vitest';

import { parseCommandLine } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';
import { checkFlags } from './flag-requirements.ts';

async function check(line: string): Promise<readonly string[]> {
  const argv = line.split(' ');
  const request = parseCommandLine(argv, await loadCommands(argv[0]), {});
  return request.kind === 'run' ? checkFlags(request.invocation) : ['does not run'];
}

test.each([
  ['events --expand', '--raw', '--expand'],
  ['hotkeys --backend-tls', '--proxy a:1', '--backend-tls'],
  ['cluster scale --detach', '--dry-run', '--detach'],
  ['cluster migrations --limit 1', '--dry-run', '--limit'],
  ['backup restore a demo --yes', '--dry-run', '--yes'],
  ['backup verify a', '--temp-dir b', '--temp-dir'],
  ['backup export a a.rdb --temp-dir b', '--scratch c', '--temp-dir'],
  ['import redis://a redis://b --on-duplicate first --speed 1', '--verify', '--speed'],
  ['import demo redis://a --force --verify --cut-over', '--on-duplicate first', '--on-duplicate'],
  ['status --tls-ca-file ca', '--tls-mode disabled', '--tls-ca-file'],
])('warns about "%s" only with %s', async (line, more, flag) => {
  expect(await check(line)).toEqual([]);
  expect(await check(`${line} ${more}`)).toEqual([
    expect.stringContaining(`${flag} has no effect`),
  ]);
});

test.each(['cluster rebalance --sample 1', 'doctor --proxy a:1'])('refuses "%s"', async (line) => {
  await expect(check(line)).rejects.toMatchObject({ code: 'USAGE' });
});
