import { spawn, type ChildProcess } from 'node:child_process';

// Redis does not exit with its parent. This shell sees its stdin close however the parent died,
// and then kills the process groups on its list. It has its own session, out of reach of Ctrl-C.
const SCRIPT = `
pids=
while read -r word pid; do
  case $word in
    add) pids="$pids -$pid" ;;
    drop)
      kept=
      for other in $pids; do [ "$other" = "-$pid" ] || kept="$kept $other"; done
      pids=$kept ;;
    leave) exit 0 ;;
  esac
done
[ -z "$pids" ] || kill -s KILL -- $pids
[ -z "$1" ] || rm -rf -- "$1"
`;

/** Kills the registered processes and their forks when this process exits, even by SIGKILL. */
export class Watchdog {
  readonly pid: number;
  readonly #shell: ChildProcess;

  /** @param temporaryDirectory Removed after the processes were killed. */
  constructor(temporaryDirectory: string | null) {
    this.#shell = spawn('/bin/sh', ['-c', SCRIPT, 'watchdog', temporaryDirectory ?? ''], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
      env: {},
    });
    this.pid = this.#shell.pid ?? -1;
    // If the watchdog fails, the caller still cleans up unless it is killed too.
    this.#shell.on('error', () => undefined);
    this.#shell.stdin?.on('error', () => undefined);
    this.#shell.unref();
  }

  /** Registers the leader of a process group. */
  add(pid: number): void {
    this.#shell.stdin?.write(`add ${pid}\n`);
  }

  /** Unregisters a process that has exited. */
  remove(pid: number): void {
    this.#shell.stdin?.write(`drop ${pid}\n`);
  }

  /** Stops the watchdog without killing the processes that are still registered. */
  async stop(): Promise<void> {
    if (this.#shell.exitCode !== null || this.#shell.signalCode !== null || this.pid === -1) return;
    const ended = new Promise<void>((resolve) => {
      this.#shell.once('close', () => resolve());
    });
    // Keep the event loop alive until the shell has exited.
    this.#shell.ref();
    this.#shell.stdin?.end('leave\n');
    await ended;
  }
}
