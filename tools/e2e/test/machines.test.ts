import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { labObstacle } from '../src/chaos/enter-lab.ts';
import { runTool } from '../src/run-tool.ts';

const CLI = fileURLToPath(new URL('../src/machines/cli.ts', import.meta.url));
const TSX = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href;

const obstacle = labObstacle();
if (obstacle !== null) console.info(`machines: skipped: ${obstacle}`);

it.skipIf(obstacle !== null)(
  'whoever follows docs/guides/machines.md has a cluster that can lose a machine and no write',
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
