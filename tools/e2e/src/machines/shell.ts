import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Machine } from './machine.ts';

const END = '--- end of block: ';

/** A Bash session on a machine. Unlike `Machine.run`, it keeps its state and does not block the event loop. */
export class Shell {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string, undefined>;

  constructor({ enter }: Machine) {
    // Scripts arrive on another descriptor, so that commands cannot consume them as their input.
    const loop = `exec 3<&0 </dev/null 2>&1; set -e
      while IFS= read -rd '' -u 3 script; do eval "$script"; echo "${END}$?"; done`;
    this.#child = spawn('env', [...enter, 'bash', '-c', loop]);
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
  }

  /** Runs a script and returns its stdout and stderr, which it also prints. Rejects if a command fails. */
  async run(script: string): Promise<string> {
    // `set -e` ignores a failure in the middle of an && list, so check the status after each top-level list.
    const checked = script.replaceAll(/^[a-z][^{\n]* && .*$/gm, '$& || exit');
    this.#child.stdin.write(`${checked}\0`);
    let output = '';
    for (;;) {
      const { value: line } = await this.#lines.next();
      if (line === `${END}0`) return output;
      if (line === undefined || line.startsWith(END))
        throw new Error(`failed:\n${script}${output}`);
      console.info(line);
      output += `${line}\n`;
    }
  }
}
