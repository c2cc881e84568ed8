import { spawn } from 'node:child_process';

/** @type {NodeJS.Signals[]} */
const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGWINCH'];
const REPEAT_WINDOW_MS = 300;

/**
 * Runs a program as if by exec: it inherits the terminal and receives forwarded signals, and this process exits
 * with the same code or signal.
 *
 * The child has its own process group. Ctrl-C often reaches this process twice, from the terminal and from npm,
 * and is forwarded only once.
 *
 * @param {string} command @param {string[]} args @param {NodeJS.ProcessEnv} env
 */
export function runInPlace(command, args, env) {
  const child = spawn(command, args, { env, stdio: 'inherit', detached: true });
  for (const signal of FORWARDED_SIGNALS) forwardSignal(signal, child);
  child.once('error', (error) => {
    console.error(`${command} could not be started: ${error.message}`);
    process.exit(1);
  });
  child.once('exit', (code, signal) => {
    if (signal === null) process.exit(code ?? 1);
    for (const name of FORWARDED_SIGNALS) process.removeAllListeners(name);
    process.kill(process.pid, signal);
  });
}

/** @param {NodeJS.Signals} signal @param {import('node:child_process').ChildProcess} child */
function forwardSignal(signal, child) {
  const windowMs = signal === 'SIGWINCH' ? 0 : REPEAT_WINDOW_MS;
  let forwardedAt = -Infinity;
  process.on(signal, () => {
    const now = performance.now();
    if (now - forwardedAt < windowMs) return;
    forwardedAt = now;
    child.kill(signal);
  });
}
