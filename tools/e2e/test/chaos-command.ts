import { fileURLToPath } from 'node:url';
import { runTool, type ToolRun } from '../src/run-tool.ts';

const CLI = fileURLToPath(new URL('../src/chaos/cli.ts', import.meta.url));

/** Runs `pnpm e2e chaos`, which needs a process of its own to enter the lab. */
export function runChaos(...args: readonly string[]): Promise<ToolRun> {
  const flags = ['--conditions=@undermoon/source'];
  return runTool(process.execPath, [...flags, CLI, ...args], { timeoutMs: 280_000 });
}
