import { execFileSync, spawnSync } from 'node:child_process';

/** What builds images here: Docker, or podman where no Docker answers. */
export type ContainerEngine = 'docker' | 'podman';

/** Null: there is none. */
export function findEngine(): ContainerEngine | null {
  const engines = ['docker', 'podman'] as const;
  return engines.find((engine) => spawnSync(engine, ['info']).status === 0) ?? null;
}

/** Runs a program whose output is for the person who waits. Throws when it fails. */
export function run(words: readonly string[], options: { readonly cwd: string }): void {
  const [command = '', ...rest] = words;
  // Its progress goes to stderr, so that stdout has results only.
  execFileSync(command, rest, { ...options, stdio: ['ignore', 2, 2] });
}
