import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { findEtcd } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import { runTool } from '../src/run-tool.ts';

const CLI = fileURLToPath(new URL('../src/machines/cli.ts', import.meta.url));
const TSX = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href;

const skipReason = findEtcd() === null ? 'etcd is not installed' : findLabBlocker();
if (skipReason !== null) console.info(`machines: skipped: ${skipReason}`);

it.skipIf(skipReason !== null)(
  'a cluster set up from docs/guides/machines.md survives losing a machine without data loss',
  { timeout: 300_000 },
  async () => {
    const flags = ['--conditions=@undermoon/source', '--import', TSX];
    const { code, stdout, stderr } = await runTool(process.execPath, [...flags, CLI], {
      timeoutMs: 280_000,
    });
    expect(stderr).toBe('');
    expect(stdout).toMatch(/^\d+ writes, 0 lost;/m);
    expect(code).toBe(0);
  },
);
