import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { runTool, type ToolRun } from '../src/run-tool.ts';

const CLI = fileURLToPath(new URL('../src/chaos/cli.ts', import.meta.url));
const TSX = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href;

/** Runs `pnpm e2e chaos`, which needs a process of its own to enter the lab. */
export function runChaos(...args: readonly string[]): Promise<ToolRun> {
  const flags = ['--conditions=@undermoon/source', '--import', TSX];
  return runTool(process.execPath, [...flags, CLI, ...args], { timeoutMs: 280_000 });
}
