import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';

/** `stopped` is the state after SIGSTOP. */
type ProcessState = 'running' | 'stopped' | 'zombie' | 'gone';

/** Asks the operating system for the state of any process. */
export async function getProcessState(pid: number): Promise<ProcessState> {
  const letter = await readStateLetter(pid).catch(() => 'X');
  if (letter === 'T') return 'stopped';
  if (letter === 'Z') return 'zombie';
  return letter === 'X' ? 'gone' : 'running';
}

async function readStateLetter(pid: number): Promise<string> {
  // Minimal Linux systems may not have `ps`.
  if (existsSync('/proc/self/stat')) {
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8');
    return stat.charAt(stat.lastIndexOf(')') + 2);
  }
  const { stdout } = await promisify(execFile)('ps', ['-o', 'stat=', '-p', `${pid}`]);
  return stdout.trim().charAt(0);
}
