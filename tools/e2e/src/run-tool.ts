import { execFile } from 'node:child_process';

/**
 * An environment in which `undermoon status` remembers no proxies. It then waits for a broker that a busy machine has
 * slowed down, instead of reporting an outage after two seconds.
 */
export const UNCACHED_ENV: NodeJS.ProcessEnv = { ...process.env, XDG_CACHE_HOME: '/dev/null' };

/** Exit code and output of a command-line tool. */
export interface ToolRun {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Runs a program to completion. A non-zero exit code is returned; rejects if the program cannot start, times out or
 * is killed.
 */
export function runTool(
  file: string,
  argv: readonly string[],
  options: {
    readonly timeoutMs: number;
    readonly cwd?: string;
    readonly env?: NodeJS.ProcessEnv;
  },
): Promise<ToolRun> {
  const { timeoutMs, cwd, env = process.env } = options;
  const settings = { timeout: timeoutMs, cwd, env, maxBuffer: 64 * 1024 * 1024 };
  return new Promise((resolve, reject) => {
    const child = execFile(file, argv, settings, (error, stdout, stderr) => {
      const code = child.exitCode;
      if (code === null) {
        const text = `${file} ${argv.join(' ')} timed out, was killed or could not start`;
        reject(new Error(`${text}\n${stdout}\n${stderr}`, { cause: error ?? undefined }));
        return;
      }
      resolve({ code, stdout, stderr });
    });
  });
}
