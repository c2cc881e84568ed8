import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  findEngine,
  type ProgramEnd,
  type RunningProgram,
  startProgram,
  until,
  within,
} from '@undermoon/testkit';
import { untilHealthy } from '../src/cluster-state.ts';
import { lastLines } from '../src/last-lines.ts';
import { programFile } from '../src/programs.ts';

// The product's own limit is 60 s.
const START_TIMEOUT_MS = 75_000;
const STOP_TIMEOUT_MS = 20_000;
const EVENT_TIMEOUT_MS = 60_000;

/** How to connect to a cluster with generated credentials. */
export interface ConnectInfo {
  readonly envFile: string;
  readonly caFile: string;
  readonly examples: Readonly<
    Record<'redis-cli' | 'ioredis' | 'node-redis' | 'redis-py', readonly string[]>
  >;
}

/** The object that `undermoon up --json` prints when it is ready. */
interface ReadyObject {
  readonly broker: string;
  readonly cluster: string;
  readonly proxies: readonly {
    readonly address: string;
    readonly pid: number;
    readonly redis: readonly { readonly pid: number }[];
  }[];
  readonly pid: number;
  readonly connect: ConnectInfo | null;
}

/** An event line that `undermoon up --json` prints after the ready object. */
interface UpEvent {
  readonly event: string;
  readonly [member: string]: unknown;
}

/** Runs `undermoon up`, for tests of that command. Other tests use `startTestCluster`. */
export class UpCommand {
  /** The command's working directory. */
  readonly cwd: string = mkdtempSync(path.join(tmpdir(), 'undermoon-e2e-up-'));
  readonly #flags: readonly string[];
  #program: RunningProgram | null = null;
  #ready: ReadyObject | null = null;
  #skippedEvents = 0;

  /** `port` comes from `freeClusterPort`. */
  constructor(port: number, ...flags: readonly string[]) {
    this.#flags = ['--port', `${port}`, '--broker-port', `${port + 20}`, ...flags];
  }

  get ready(): ReadyObject {
    if (this.#ready === null) throw new Error('undermoon up is not ready');
    return this.#ready;
  }

  /** All lines printed after the ready object. */
  get events(): readonly UpEvent[] {
    const lines = (this.#program?.stdout ?? '').split('\n').slice(1, -1);
    return lines.map((line) => JSON.parse(line) as UpEvent);
  }

  /** Starts the command in `cwd` without waiting for it to be ready. */
  launch(...moreFlags: readonly string[]): RunningProgram {
    const argv = ['up', '--json', ...this.#flags, ...moreFlags];
    const env = { UNDERMOON_ENGINE: findEngine().path };
    this.#program = startProgram(programFile('undermoon'), argv, { cwd: this.cwd, env });
    return this.#program;
  }

  async start(): Promise<ReadyObject> {
    const program = this.launch();
    const line = await within('undermoon up is ready', program.firstLine, START_TIMEOUT_MS);
    this.#ready = JSON.parse(line) as ReadyObject;
    // The independent health check has no credentials.
    if (this.#ready.connect !== null) return this.#ready;
    await untilHealthy(
      { brokerUrl: this.#ready.broker, name: this.#ready.cluster },
      START_TIMEOUT_MS,
    );
    return this.#ready;
  }

  /** Makes `event` ignore the events so far, or only those up to the last one with this name. */
  skipEvents(name?: string): void {
    this.#skippedEvents =
      this.events.findLastIndex(({ event }) => name === undefined || event === name) + 1;
  }

  /** Waits for an event, which may already have been printed. */
  event(name: string): Promise<UpEvent> {
    return until(
      `undermoon up reports ${name}`,
      () => this.events.slice(this.#skippedEvents).find(({ event }) => event === name) ?? null,
      { timeoutMs: EVENT_TIMEOUT_MS },
    );
  }

  /** Sends a signal and waits for the command to exit. */
  async end(signal: NodeJS.Signals): Promise<ProgramEnd> {
    if (this.#program === null) throw new Error('undermoon up was not started');
    this.#program.kill(signal);
    return within(`undermoon up exits on ${signal}`, this.#program.ended, STOP_TIMEOUT_MS);
  }

  formatLogTails(): string {
    const texts = [`--- undermoon up\n${lastLines(this.#program?.stderr ?? '')}`];
    const logs = path.join(this.cwd, '.undermoon', 'logs');
    for (const name of existingFiles(logs).filter((file) => !file.startsWith('redis-'))) {
      texts.push(`--- ${name}\n${lastLines(readFileSync(path.join(logs, name), 'utf8'))}`);
    }
    return texts.join('\n');
  }

  async stop(): Promise<void> {
    if (this.#program !== null) {
      try {
        await this.end('SIGTERM');
      } finally {
        // Its child processes exit with it, even after SIGKILL.
        await this.#program[Symbol.asyncDispose]();
      }
    }
    rmSync(this.cwd, { recursive: true, force: true });
  }
}

function existingFiles(directory: string): readonly string[] {
  try {
    return readdirSync(directory);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
