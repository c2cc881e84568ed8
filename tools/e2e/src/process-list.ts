import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { getProcessStartTime } from '@undermoon/local-cluster/internal';
import { runTool } from './run-tool.ts';

export interface ListedProcess {
  readonly pid: number;
  readonly parentPid: number;
  readonly command: string;
}

/** Lists all running processes, excluding zombies. */
export async function listProcesses(): Promise<readonly ListedProcess[]> {
  // Minimal Linux systems may not have `ps`.
  return existsSync('/proc/self/stat') ? listFromProc() : await listFromPs();
}

/** Lists a process and all its descendants. */
export async function processTree(pid: number): Promise<readonly ListedProcess[]> {
  const all = await listProcesses();
  const tree = all.filter((process_) => process_.pid === pid);
  for (const parent of tree) {
    tree.push(...all.filter(({ parentPid }) => parentPid === parent.pid));
  }
  return tree;
}

function listFromProc(): readonly ListedProcess[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readProc(Number(name)));
}

/** Reads one process from /proc. Returns an empty array if it has exited. */
function readProc(pid: number): readonly ListedProcess[] {
  try {
    // The name in parentheses may contain any character. The state and parent PID follow the last `)`.
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const [state, parentPid] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (state === 'Z' || state === 'X') return [];
    const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim();
    return [{ pid, parentPid: Number(parentPid), command }];
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : null;
    if (code === 'ENOENT' || code === 'ESRCH') return [];
    throw error;
  }
}

async function listFromPs(): Promise<readonly ListedProcess[]> {
  const argv = ['-A', '-o', 'pid=,ppid=,stat=,args='];
  const { stdout } = await runTool('ps', argv, { timeoutMs: 10_000 });
  return [...stdout.matchAll(/^ *(\d+) +(\d+) +(\S+) (.*)$/gm)]
    .filter(([, , , state]) => !state?.startsWith('Z'))
    .map(([, pid, parentPid, , command = '']) => ({
      pid: Number(pid),
      parentPid: Number(parentPid),
      command,
    }));
}

/** Checks whether a process is running. Zombies do not count. */
export function isAlive(pid: number): boolean {
  return getProcessStartTime(pid) !== null;
}
