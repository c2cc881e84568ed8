import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';

import type { Invocation } from '../command-line.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Runs `machine upgrade` of another release with the same flags and terminal, and returns its exit code. */
export async function delegateUpgrade(command: string, invocation: Invocation): Promise<number> {
  const switches = ['yes', 'dry-run'].flatMap((name) => (invocation.has(name) ? `--${name}` : []));
  const programs = ['engine', 'etcd'].flatMap((name) => {
    const file = invocation.text(name);
    return file === null ? [] : [`--${name}`, file];
  });
  const child = spawn(command, ['machine', 'upgrade', ...switches, ...programs], {
    stdio: 'inherit',
  });
  const forward = (signal: NodeJS.Signals): void => void child.kill(signal);
  for (const signal of SIGNALS) process.on(signal, forward);
  try {
    await once(child, 'exit');
  } finally {
    for (const signal of SIGNALS) process.off(signal, forward);
  }
  return child.exitCode ?? 128 + constants.signals[child.signalCode ?? 'SIGKILL'];
}
