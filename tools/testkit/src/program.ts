import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { onProcessExit } from './exit-cleanup.ts';

const SOURCE_FLAGS = ['--conditions=@undermoon/source'];
const OUTPUT_CHARS_MAX = 1024 * 1024;

/** Exit status and output of a program. */
export interface ProgramEnd {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProgramOptions {
  readonly cwd?: string;
  /** Environment variables. Only those of `getInheritedEnv` are inherited. */
  readonly env?: Readonly<Record<string, string>>;
  /** Limit on open files (`ulimit -n`). Inherited by default. */
  readonly openFilesMax?: number;
}

/** A program running as a child process. */
export interface RunningProgram {
  readonly pid: number;
  /** The first line on stdout. Rejects with the stderr output if the program exits without printing one. */
  readonly firstLine: Promise<string>;
  readonly ended: Promise<ProgramEnd>;
  /** Output on stdout so far. */
  readonly stdout: string;
  /** Output on stderr so far. */
  readonly stderr: string;
  kill(signal?: NodeJS.Signals): void;
  /** Closes stdin. */
  endInput(): void;
  /** Kills the program if it is still running, and waits for it to exit. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** Returns the environment that every program of a test needs, including the preloaded modules. */
export function getInheritedEnv(): NodeJS.ProcessEnv {
  const { PATH, HOME, NODE_OPTIONS, TEST_EPOCH_REPORT } = process.env;
  return { PATH, HOME, NODE_OPTIONS, TEST_EPOCH_REPORT };
}

/** Maps a TypeScript entry point to its build output, which starts about five times faster. */
function toBuiltFile(file: string): string {
  return file.replace(/\/src\/cli\.ts$/, '/dist/cli.js');
}

/**
 * Runs a JavaScript or TypeScript file with Node.js. If UNDERMOON_TEST_BUILT is set, this repository's programs run
 * from their last build instead of from source.
 */
export function startProgram(
  file: string,
  argv: readonly string[],
  options: ProgramOptions = {},
): RunningProgram {
  const { UNDERMOON_TEST_BUILT } = process.env;
  const main = UNDERMOON_TEST_BUILT === undefined ? file : toBuiltFile(file);
  const flags = main.endsWith('.ts') ? SOURCE_FLAGS : [];
  return startExecutable([process.execPath, ...flags, main, ...argv], options);
}

/** Like `startProgram`, for any executable file and its arguments. */
export function startExecutable(
  commandLine: readonly string[],
  options: ProgramOptions = {},
): RunningProgram {
  const [command = '', ...args] =
    options.openFilesMax === undefined
      ? commandLine
      : ['/bin/sh', '-c', `ulimit -n ${options.openFilesMax} && exec "$0" "$@"`, ...commandLine];
  const child = spawn(command, args, {
    // Without cached proxies, `undermoon status` waits for a slow broker instead of reporting it.
    env: { ...getInheritedEnv(), XDG_CACHE_HOME: '/dev/null', ...options.env },
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  return new ProgramProcess(child);
}

class ProgramProcess implements RunningProgram {
  readonly firstLine: Promise<string>;
  readonly ended: Promise<ProgramEnd>;
  readonly #child: ChildProcessWithoutNullStreams;
  #stdout = '';
  #stderr = '';

  constructor(child: ChildProcessWithoutNullStreams) {
    this.#child = child;
    const forget = onProcessExit(() => child.kill('SIGKILL'));
    child.stdin.on('error', () => undefined);
    this.firstLine = new Promise((resolve, reject) => {
      child.stdout.on('data', (bytes: Buffer) => {
        this.#stdout = (this.#stdout + bytes.toString()).slice(0, OUTPUT_CHARS_MAX);
        const end = this.#stdout.indexOf('\n');
        if (end !== -1) resolve(this.#stdout.slice(0, end));
      });
      child.on('close', () =>
        reject(new Error(`exited without printing a line to stdout: ${this.#stderr}`)),
      );
    });
    // Avoid an unhandled rejection for callers that only await `ended`.
    this.firstLine.catch(() => undefined);
    child.stderr.on('data', (bytes: Buffer) => {
      this.#stderr = (this.#stderr + bytes.toString()).slice(0, OUTPUT_CHARS_MAX);
    });
    this.ended = once(child, 'close').then(() => {
      forget();
      const { exitCode: code, signalCode: signal } = child;
      return { code, signal, stdout: this.#stdout, stderr: this.#stderr };
    });
  }

  get pid(): number {
    return this.#child.pid ?? -1;
  }

  get stdout(): string {
    return this.#stdout;
  }

  get stderr(): string {
    return this.#stderr;
  }

  kill(signal: NodeJS.Signals = 'SIGTERM'): void {
    this.#child.kill(signal);
  }

  endInput(): void {
    this.#child.stdin.end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.ended;
  }
}
