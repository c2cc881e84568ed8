import { spawnSync } from 'node:child_process';

/** Runs promtool with `input` on stdin. Throws with its output if it fails. */
export function runPromtool(program: string, args: readonly string[], input = ''): void {
  const { status, stdout, stderr, error } = spawnSync(program, args, { input, encoding: 'utf8' });
  if (status !== 0) {
    throw new Error(`promtool ${args.join(' ')} failed:\n${stdout}${stderr}`, { cause: error });
  }
}
