import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { findEtcd } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import { runTool } from '../src/run-tool.ts';

const CLI = fileURLToPath(new URL('../src/machines/cli.ts', import.meta.url));
const TSX = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href;

const skipReason = findEtcd() === null ? 'etcd is not installed' : findLabBlocker();
if (skipReason !== null) console.info(`hardening: skipped: ${skipReason}`);

it.skipIf(skipReason !== null).each([
  ['rotation', 'on a cluster that starts with TLS'],
  ['hardening', 'from start to end'],
])(
  '%s: following docs/guides/hardening.md %s causes no client error',
  { timeout: 1_200_000 },
  async (scenario) => {
    const args = ['--conditions=@undermoon/source', '--import', TSX, CLI, scenario];
    const { code, stdout, stderr } = await runTool(process.execPath, args, {
      timeoutMs: 1_180_000,
    });
    expect(stderr).toBe('');
    expect(stdout).toMatch(/^\d+ writes from \d+ clients, 0 errors$/m);
    expect(code).toBe(0);
  },
);
