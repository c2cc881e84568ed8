import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { onProcessExit } from '@undermoon/testkit';

const OUTPUT_CHARS_MAX = 16 * 1024;
/** Enough for 10,000 clients plus the server's other descriptors. */
const OPEN_FILES = 24_000;

/** Options for starting a process. */
export interface ProcessPlan {
  readonly command: string;
  readonly args: readonly string[];
  /** Core list in `taskset -c` syntax. */
  readonly cores: string;
  readonly cwd?: string;
  /** Additional environment variables. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** Opens an IPC channel to a Node.js process. */
  readonly hasChannel?: boolean;
}

/** A running process. `pid` belongs to the program itself, not to a wrapper. */
export interface MeasuredProcess {
  readonly pid: number;
  readonly child: ChildProcess;
  /** The most recent output on stdout and stderr. */
  readonly output: string;
  stop(): Promise<void>;
}

/** Starts a program on the given cores with a raised open file limit. */
export function startProcess(plan: ProcessPlan): MeasuredProcess {
  const { command, args, cores, cwd, hasChannel = false } = plan;
  // The shell and taskset both exec, so the PID is preserved.
  const limit = `ulimit -n ${OPEN_FILES} 2>/dev/null || ulimit -n "$(ulimit -Hn)"`;
  const child = spawn(
    'sh',
    ['-c', `${limit}; exec taskset -c "$0" "$@"`, cores, command, ...args],
    {
      stdio: ['pipe', 'pipe', 'pipe', ...(hasChannel ? ['ipc' as const] : [])],
      env: { ...withoutSettings(process.env), ...plan.env },
      ...(cwd === undefined ? {} : { cwd }),
    },
  );
  const unregister = onProcessExit(() => child.kill('SIGKILL'));
  let output = '';
  const keep = (text: string): void => {
    output = (output + text).slice(-OUTPUT_CHARS_MAX);
  };
  child.stdout?.setEncoding('utf8').on('data', keep);
  child.stderr?.setEncoding('utf8').on('data', keep);
  child.stdin?.on('error', () => undefined);
  const ended = once(child, 'close').then(unregister);
  return {
    pid: child.pid ?? -1,
    child,
    get output() {
      return output;
    },
    stop: async () => {
      child.kill('SIGKILL');
      await ended;
    },
  };
}

/** Removes UNDERMOON_* and NODE_* variables, so that programs run with their defaults. */
function withoutSettings(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const kept = Object.entries(env).filter(
    ([name]) => !name.startsWith('UNDERMOON_') && !name.startsWith('NODE_'),
  );
  return Object.fromEntries(kept);
}
