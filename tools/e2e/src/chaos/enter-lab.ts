// The lab is a set of Linux namespaces (mount, network, PID) tied to the process that created them. Its processes,
// network and files disappear however that process exits, and the machine's own network is never modified.
// Names and addresses are private to a lab, so any number of labs can run side by side.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import path from 'node:path';

const FLAGS = ['--mount', '--net', '--pid', '--fork', '--kill-child=KILL', '--mount-proc'];
const MARK = 'UNDERMOON_CHAOS_LAB';
const TRIAL = `mount -t tmpfs tmpfs /run && mkdir /run/netns && ip netns add umc-trial &&
  ip link add umc-trial type bridge && ip netns exec umc-trial nft add table netdev trial`;

/** Logs and data of the processes under test. Exists only inside the lab. */
export const LAB_DIR = '/run/undermoon-chaos';

/** Checks whether the lab can run on this machine. Returns the reason it cannot, or `null`. */
export function findLabBlocker(): string | null {
  if (process.platform !== 'linux') return 'network namespaces require Linux';
  for (const [command, from] of [
    ['unshare', 'util-linux'],
    ['ip', 'iproute2'],
    ['nft', 'nftables'],
  ] as const) {
    if (spawnSync(command, ['--version']).error) return `\`${command}\` not found; install ${from}`;
  }
  const trial = spawnSync('unshare', [...flags(), 'sh', '-c', TRIAL], { encoding: 'utf8' });
  if (trial.status === 0) return null;
  return `cannot create namespaces; run as root or enable user namespaces: ${trial.stderr.trim()}`;
}

export function isInLab(): boolean {
  return process.env[MARK] !== undefined;
}

/** Re-executes this process in a new lab and exits with its exit code. */
export function continueInLab(): void {
  const args = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn('unshare', [...flags(), ...args], {
    env: { ...process.env, [MARK]: '1' },
    // EOF on stdin tells the lab that its parent has exited.
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      child.kill('SIGKILL');
      process.exit(128 + constants.signals[signal]);
    });
  }
  child.once('exit', (code) => process.exit(code ?? 1));
}

/** Sets up the file system inside the lab, and exits when the parent does. */
export function initLab(): void {
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run']);
  mkdirSync('/run/netns');
  mkdirSync(LAB_DIR);
  process.stdin.on('end', () => process.exit(1)).resume();
}

/** Appends a line to the lab's `timeline.log`. */
export function logEvent(text: string): void {
  appendFileSync(`${LAB_DIR}/timeline.log`, `${new Date().toISOString()} ${text}\n`);
}

/** Copies the logs to a temporary directory that outlives the lab, and returns its path. */
export function saveLogs(name: string): string {
  const directory = mkdtempSync(path.join(tmpdir(), `undermoon-${name}-`));
  const filter = (file: string): boolean => file === LAB_DIR || file.endsWith('.log');
  cpSync(LAB_DIR, directory, { recursive: true, filter });
  return directory;
}

/** Deletes the timeline and the logs of processes that have exited. */
export function clearLogs(): void {
  for (const file of readdirSync(LAB_DIR)) if (file.endsWith('.log')) rmSync(`${LAB_DIR}/${file}`);
}

function flags(): readonly string[] {
  return process.getuid?.() === 0 ? FLAGS : ['--user', '--map-root-user', ...FLAGS];
}
