import { type ProgramOptions, type RunningProgram, startProgram } from './program.ts';

/** Instances of one program that are stopped together. */
export class ProgramGroup {
  readonly #file: string;
  readonly #cwd: string;
  readonly #running: RunningProgram[] = [];

  /** @param cwd The working directory of the instances. Default: that of this process. */
  constructor(file: string, cwd: string = process.cwd()) {
    this.#cwd = cwd;
    this.#file = file;
  }

  start(argv: readonly string[], env: NonNullable<ProgramOptions['env']> = {}): RunningProgram {
    const program = startProgram(this.#file, argv, { env, cwd: this.#cwd });
    this.#running.push(program);
    return program;
  }

  /** Kills all running instances. The group can be reused afterwards. */
  async end(): Promise<void> {
    for (const program of this.#running.splice(0)) await program[Symbol.asyncDispose]();
  }
}
