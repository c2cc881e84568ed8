// Tests of arguments and output call `main` directly, because a process needs 0.3 s of CPU before it does anything.
import { AsyncLocalStorage } from 'node:async_hooks';
import { format } from 'node:util';

import type { ProgramEnd } from '@undermoon/testkit';
import { vi, type MockInstance } from 'vitest';

import manifest from '../package.json' with { type: 'json' };
import { main } from '../src/main.ts';

/** The exit code and the output of a command. */
export type CommandEnd = Omit<ProgramEnd, 'signal'>;

type Output = Record<'stdout' | 'stderr', string>;

/** Tells apart the output of commands that run at the same time. */
const outputs = new AsyncLocalStorage<Output>();
let spies: MockInstance[] = [];
let runningCount = 0;

/** Starts a command in this process. It shares the working directory, and gets only `PATH` and `env` as its environment. */
export function startCommand(
  argv: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Readonly<Output> & { readonly ended: Promise<CommandEnd> } {
  if (runningCount++ === 0) spies = captureOutput();
  const output = { stdout: '', stderr: '' };
  const ended = outputs
    .run(output, () => main(argv, manifest.version, { PATH: process.env['PATH'], ...env }))
    .then((code) => ({ code, stdout: output.stdout, stderr: output.stderr }))
    .finally(() => {
      if (--runningCount > 0) return;
      for (const spy of spies) spy.mockRestore();
      outputs.disable();
    });
  return Object.assign(output, { ended });
}

/** Runs a command as `startCommand` does, and waits for its end. */
export function runCommand(...args: Parameters<typeof startCommand>): Promise<CommandEnd> {
  return startCommand(...args).ended;
}

function captureOutput(): MockInstance[] {
  const streams = (['stdout', 'stderr'] as const).map((name) => {
    const write = process[name].write.bind(process[name]);
    return vi.spyOn(process[name], 'write').mockImplementation((chunk, ...rest) => {
      const output = outputs.getStore();
      if (output === undefined) return write(chunk, ...rest);
      output[name] += Buffer.from(chunk).toString();
      return true;
    });
  });
  // The help is printed with it, and Vitest's console bypasses the streams.
  const info = vi.spyOn(console, 'info').mockImplementation((...args: unknown[]) => {
    process.stdout.write(`${format(...args)}\n`);
  });
  return [...streams, info];
}
