import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { startProgram, type RunningProgram } from '@undermoon/testkit';
import { programFile } from '../programs.ts';
import { seededRandom, type SeededRandom } from '@undermoon/testkit';
import { getErrorMessage } from '@undermoon/runtime';
import { Ledger, type LedgerCounts } from './ledger.ts';
import { fetchDump, Load } from './load.ts';

export interface FileFaultOptions {
  readonly seed: number;
  readonly kills: number;
  /** Approximate total number of changes. */
  readonly mutations: number;
  readonly note: (line: string) => void;
}

/** Statistics of a successful run. */
export interface FileFaultCounts extends LedgerCounts {
  readonly kills: number;
  readonly tornWritesRecovered: number;
  readonly flippedFilesRefused: number;
  readonly startsWithJumpingClock: number;
}

const WRITERS = 6;
const KILL_DELAY_MS_MAX = 12;
const CLOCK_JUMPS = new URL('clock-jumps.mjs', import.meta.url).href;

/** Returns the environment that makes a broker's wall clock jump. */
export function getClockJumpsEnv(): Record<string, string> {
  return { NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import=${CLOCK_JUMPS}` };
}

/**
 * Repeatedly kills a broker with file storage under write load, and truncates or corrupts its files between runs.
 * Throws if a change is lost, duplicated or undone, or if corruption goes undetected.
 */
export async function runFileFaults(options: FileFaultOptions): Promise<FileFaultCounts> {
  const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-faults-'));
  const drill = new FileDrill(path.join(directory, 'metadata'), options);
  try {
    return await drill.run();
  } catch (error) {
    const reason = getErrorMessage(error);
    throw new Error(`seed ${options.seed}: ${reason} (files: ${directory})`, { cause: error });
  } finally {
    await drill.stop();
    await rm(directory, { recursive: true, force: true });
  }
}

class FileDrill {
  readonly #file: string;
  readonly #options: FileFaultOptions;
  readonly #random: SeededRandom;
  readonly #ledger = new Ledger();
  #broker: RunningProgram | null = null;
  #torn = 0;
  #flipped = 0;
  #jumping = 0;

  constructor(file: string, options: FileFaultOptions) {
    this.#file = file;
    this.#options = options;
    this.#random = seededRandom(options.seed).fork('file');
  }

  async run(): Promise<FileFaultCounts> {
    const { kills, note } = this.#options;
    for (let kill = 1; kill <= kills; kill++) {
      const url = await this.#start();
      this.#ledger.check(await fetchDump(url));
      await this.#killUnderLoad(url);
      if (kill % 4 === 0) await this.#tear();
      if (kill % 8 === 0) await this.#flip();
      if (kill % 20 === 0) note(`${kill} kills, ${this.#ledger.counts.made} changes made`);
    }
    this.#ledger.check(await fetchDump(await this.#start()));
    return {
      ...this.#ledger.counts,
      kills,
      tornWritesRecovered: this.#torn,
      flippedFilesRefused: this.#flipped,
      startsWithJumpingClock: this.#jumping,
    };
  }

  async stop(): Promise<void> {
    await this.#broker?.[Symbol.asyncDispose]();
    this.#broker = null;
  }

  #spawn(): RunningProgram {
    const isJumping = this.#random.chance(0.5);
    if (isJumping) this.#jumping += 1;
    return startProgram(
      programFile('undermoon-broker'),
      [
        '--address=127.0.0.1:0',
        '--storage-type=file',
        `--meta-filename=${this.#file}`,
        '--log-level=error',
      ],
      { env: isJumping ? getClockJumpsEnv() : {} },
    );
  }

  async #start(): Promise<string> {
    this.#broker = this.#spawn();
    const line = await this.#broker.firstLine;
    return `http://${line.split(' ').at(-1) ?? ''}`;
  }

  // Kills the broker at a random point, shortly after a random number of changes.
  async #killUnderLoad(url: string): Promise<void> {
    const { mutations, kills } = this.#options;
    const load = new Load({
      ledger: this.#ledger,
      random: this.#random,
      brokers: [url],
      writers: WRITERS,
    });
    await load.made(1 + this.#random.int(Math.ceil((2 * mutations) / kills)));
    await wait(this.#random.int(KILL_DELAY_MS_MAX * 10) / 10);
    const { ended } = this.#broker ?? {};
    this.#broker?.kill('SIGKILL');
    await load.stop();
    await ended;
    this.#broker = null;
  }

  // Simulates a torn write: the broker must discard the partial, unacknowledged snapshot and start.
  async #tear(): Promise<void> {
    const bytes = await readFile(this.#file);
    const torn = `${this.#file}.tmp-1-1`;
    await writeFile(torn, bytes.subarray(0, this.#random.int(bytes.length)));
    this.#ledger.check(await fetchDump(await this.#start()));
    await this.stop();
    if (existsSync(torn)) throw new Error(`${torn} was not removed`);
    this.#torn += 1;
  }

  // Flips one bit of committed data: the broker must refuse to start, name the file and leave it unchanged.
  async #flip(): Promise<void> {
    const file = this.#file;
    const original = await readFile(file);
    const at = this.#random.int(original.length);
    const bytes = Buffer.from(original);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << this.#random.int(8));
    await writeFile(file, bytes);
    const { code, stderr } = await this.#spawn().ended;
    if (code !== 1 || !stderr.includes(file)) {
      throw new Error(`a flipped bit at ${at} of ${file} went unnoticed (${code}): ${stderr}`);
    }
    if (!(await readFile(file)).equals(bytes))
      throw new Error(`${file} was modified by a broker that refused to start`);
    await writeFile(file, original);
    this.#flipped += 1;
  }
}
