/** Must be synchronous, because it runs while the process is exiting. */
export type Cleanup = () => void;

const cleanups = new Set<Cleanup>();
let isInstalled = false;

/** Runs `cleanup` on exit, SIGTERM, SIGINT or SIGHUP. Returns a function that unregisters it. */
export function onProcessExit(cleanup: Cleanup): () => void {
  if (!isInstalled) install();
  cleanups.add(cleanup);
  return () => cleanups.delete(cleanup);
}

function install(): void {
  isInstalled = true;
  process.on('exit', runCleanups);
  // Test runners stop their workers with SIGTERM, which does not emit 'exit'.
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) {
    process.once(signal, () => {
      runCleanups();
      process.kill(process.pid, signal);
    });
  }
}

function runCleanups(): void {
  for (const cleanup of cleanups) cleanup();
  cleanups.clear();
}
