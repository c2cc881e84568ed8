import { execFileSync, spawnSync } from 'node:child_process';

export type ContainerEngine = 'docker' | 'podman';

/** Finds a working container engine, preferring Docker. Returns `null` if there is none. */
export function findEngine(): ContainerEngine | null {
  const engines = ['docker', 'podman'] as const;
  return engines.find((engine) => spawnSync(engine, ['info']).status === 0) ?? null;
}

/** Runs a program and shows its output. Throws if it fails. */
export function run(args: readonly string[], options: { readonly cwd: string }): void {
  const [command = '', ...rest] = args;
  // Send progress to stderr, so that stdout contains only results.
  execFileSync(command, rest, { ...options, stdio: ['ignore', 2, 2] });
}
