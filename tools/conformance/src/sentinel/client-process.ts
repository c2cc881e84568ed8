import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { killProcessGroup, onProcessExit } from '@undermoon/testkit';
import type { Interpreter } from '../frameworks/runtimes.ts';

/** The directory of the client programs. */
export const CLIENTS: string = fileURLToPath(new URL('clients', import.meta.url));
const LOG_LINES_MAX = 30;

/** A program in `clients/`. */
export interface ClientProgram {
  readonly name: string;
  readonly file: string;
  readonly runtime: Interpreter;
  /** Whether it enqueues and runs jobs, instead of appending to lists. */
  readonly isQueue?: boolean;
  /** Whether it reads each write back from a replica before it reports it. */
  readonly readsReplicas?: boolean;
  /** How long the queue takes to run a job again whose worker never received it. Default: it does not. */
  readonly redeliveryMs?: number;
  /** The jobs that it may lose when its server fails, with any Redis. Default: 0. */
  readonly lostPerFailureMax?: number;
  /** Matches the error that one command may get when a planned step moves it to another proxy. */
  readonly plannedError?: RegExp;
  /** The title of the only step that may cause it. Default: any. */
  readonly plannedErrorStep?: string;
  /** The time in which it must work again after its host was killed. */
  readonly resumeMsMax?: number;
}

/** Everything that a client is told. */
export interface ClientSettings {
  /** If set, the client is a cluster client with this `host:port` as its only seed, and ignores the Sentinels. */
  readonly clusterAddress?: string;
  readonly sentinels: readonly string[];
  readonly masterName: string;
  readonly database: number;
  readonly password: string | undefined;
  readonly sentinelPassword: string | undefined;
  readonly caFile: string | undefined;
  /** Adds the options with which the client notices a host that does not answer. */
  readonly hasTimeouts: boolean;
}

/**
 * A running client, which reads its settings from the environment. Ten times a second it appends the next number to
 * one of `keys`, or enqueues it as a job, and prints `acknowledged <number>` or `failed <reason>`. A worker prints
 * `done <number>`. Any other output is its log.
 */
export class ClientProcess implements Disposable {
  readonly program: ClientProgram;
  readonly settings: ClientSettings;
  /** One list on each of three shards. */
  readonly keys: readonly string[];
  readonly acknowledged: string[] = [];
  readonly done: string[] = [];
  readonly failures: string[] = [];
  /** When a write was acknowledged or, for a queue, a job was run, by `performance.now()`. */
  readonly progress: number[] = [];
  readonly log: string[] = [];
  version = '';
  readonly #child: ChildProcess;
  readonly #forget: () => void;

  constructor(program: ClientProgram, settings: ClientSettings) {
    const { name, file, runtime } = program;
    this.program = program;
    this.settings = settings;
    this.keys = ['a', 'b', 'c'].map((tag) => `${name}{${tag}}`);
    const env = {
      ...process.env,
      ...runtime.env,
      CLUSTER: settings.clusterAddress,
      SENTINELS: settings.sentinels.join(),
      MASTER_NAME: settings.masterName,
      DATABASE: String(settings.database),
      PASSWORD: settings.password,
      SENTINEL_PASSWORD: settings.sentinelPassword,
      READ_REPLICAS: program.readsReplicas === true ? '1' : undefined,
      CA_FILE: settings.caFile,
      TIMEOUTS: settings.hasTimeouts ? '1' : undefined,
      KEY_PREFIX: name,
      PYTHONDONTWRITEBYTECODE: '1',
      JDK_JAVA_OPTIONS: '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC',
    };
    const args = [...(runtime.args ?? []), file];
    const child = spawn(runtime.command, args, { cwd: CLIENTS, env, detached: true });
    this.#child = child;
    this.#forget = onProcessExit(() => killProcessGroup(child.pid));
    createInterface({ input: child.stdout }).on('line', (line) => this.#onOutput(line));
    createInterface({ input: child.stderr }).on('line', (line) => this.#addToLog(line));
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  [Symbol.dispose](): void {
    killProcessGroup(this.#child.pid);
    this.#forget();
  }

  #onOutput(line: string): void {
    const [, event, value = ''] = /^(\w+) (.*)/.exec(line) ?? [];
    if (event === 'acknowledged') this.acknowledged.push(value);
    else if (event === 'done') this.done.push(value);
    else if (event === 'failed') this.failures.push(value);
    else if (event === 'version') this.version = value;
    else this.#addToLog(line);
    if (event === (this.program.isQueue === true ? 'done' : 'acknowledged'))
      this.progress.push(performance.now());
  }

  #addToLog(line: string): void {
    // Stack frames would push out the messages.
    if (/^\s|^$|:\d+:in `/.test(line)) return;
    if (this.log.push(line) > LOG_LINES_MAX) this.log.shift();
  }
}
