import { spawn } from 'node:child_process';
import type { Logger } from '@undermoon/runtime';

/** The timeout is divided into this many waits, so that a pause of the whole machine counts as only one. */
const WAIT_COUNT = 10;
/** A process that is only starting, or short of CPU, can be silent for seconds. */
const TIMEOUT_MS_MIN = 5000;

/** `read` has a status above 128 after a timeout, and 1 once the parent has exited. A blocked log must not prevent the kill. */
const SCRIPT = `while ((missed < ${WAIT_COUNT})); do
  if read -rt "$1"; then missed=0; elif (($? > 128)); then ((++missed)); else exit; fi
done
echo "$2" >&2 &
sleep 0.1
kill -KILL $PPID`;

/**
 * Starts a process that kills this one once its event loop has not run for `timeoutMs`. Unlike a thread, it also
 * notices a process that a signal has stopped. It exits with this process.
 */
export function startWatchdog(name: string, timeoutMs: number, logger: Logger): void {
  const waitMs = Math.ceil(Math.max(timeoutMs, TIMEOUT_MS_MIN) / WAIT_COUNT);
  const msg = 'the process hangs; killing it';
  const line = JSON.stringify({ level: 'error', pid: process.pid, program: name, timeoutMs, msg });
  const args = ['--norc', '-c', SCRIPT, 'undermoon-watchdog', `${waitMs / 1000}`, line];
  // Without this process's environment, where a variable such as `missed` or BASH_ENV would change the script.
  const env = { PATH: process.env['PATH'] };
  const child = spawn('bash', args, { env, stdio: ['pipe', 'ignore', 'inherit'] });
  child.on('error', (error) => logger.error({ error }, 'cannot start the watchdog'));
  // A supervisor may stop the watchdog before this process.
  child.stdin.on('error', () => undefined);
  // Several per wait, because `read` can discard a line that arrives just as it times out.
  setInterval(() => child.stdin.write('\n'), waitMs / 3);
}
