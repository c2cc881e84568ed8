/**
 * Sends SIGKILL to a process that was spawned with `detached`, and to everything that it has forked. Redis forks to
 * write snapshots and append-only files, and such a child keeps writing after its parent has been killed.
 */
export function killProcessGroup(pid: number | undefined): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, 'SIGKILL');
  } catch (error) {
    // macOS reports a group of zombies with EPERM.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ESRCH' && code !== 'EPERM') throw error;
  }
}
