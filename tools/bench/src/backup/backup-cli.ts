import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { LocalCluster } from '@undermoon/local-cluster';
import {
  findEngine,
  onProcessExit,
  type RunningProgram,
  startProgram,
  until,
} from '@undermoon/testkit';
import { appFile, REPOSITORY } from '../programs.ts';

const UPLOAD_TIMEOUT_MS = 600_000;

/** Runs the built `undermoon backup` and `undermoon import` with their defaults, on an archive in a temporary directory. */
export class BackupCli {
  readonly directory: string = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-'));
  readonly #location = path.join(this.directory, 'archive');

  constructor() {
    onProcessExit(() => rmSync(this.directory, { recursive: true, force: true }));
  }

  async init({ name, brokerUrl }: LocalCluster): Promise<void> {
    await this.#time('backup', 'init', name, this.#location, '--broker', brokerUrl, '--force');
  }

  /** Creates the archive, with one point. */
  async takeFirstSnapshot(cluster: LocalCluster): Promise<void> {
    await this.init(cluster);
    await this.#time(
      'backup',
      'snapshot',
      cluster.name,
      this.#location,
      '--broker',
      cluster.brokerUrl,
    );
  }

  /** Starts an archiver, and waits until it has caught up. */
  async startArchiver({ name, brokerUrl }: LocalCluster): Promise<RunningProgram> {
    const archiver = this.#start('backup', 'run', name, this.#location, '--broker', brokerUrl);
    await this.waitForUpload(archiver);
    return archiver;
  }

  /** Waits until the archiver stores the next index that has marks for all slots. */
  async waitForUpload(archiver: RunningProgram): Promise<void> {
    const count = this.#listIndexes().length;
    let hasExited = false;
    void archiver.ended.then(() => (hasExited = true));
    await until('an index is stored', () => hasExited || this.#listIndexes().length > count, {
      timeoutMs: UPLOAD_TIMEOUT_MS,
    });
    if (hasExited) throw new Error(`the archiver has exited:\n${archiver.stderr}`);
  }

  /** Returns the time of the newest mark in those indexes. */
  getNewestTime(): Date {
    return new Date(Math.max(...this.#listIndexes().map((name) => Number(name.split('-')[1]))));
  }

  /** Restores the newest point. Returns the duration in seconds. */
  restore({ name, brokerUrl }: LocalCluster): Promise<number> {
    return this.#time('backup', 'restore', this.#location, name, '--broker', brokerUrl, '--yes');
  }

  /** Returns the duration in seconds. */
  import({ name, brokerUrl }: LocalCluster, file: string): Promise<number> {
    return this.#time('import', name, file, '--broker', brokerUrl);
  }

  /** Writes `dump.rdb` to `directory`, by default from the newest point. Returns the duration in seconds. */
  export(at?: Date): Promise<number> {
    const file = path.join(this.directory, 'dump.rdb');
    rmSync(file, { force: true });
    return this.#time(
      'backup',
      'export',
      this.#location,
      file,
      '--force',
      ...(at ? ['--at', at.toISOString()] : []),
    );
  }

  /** Reads the directory, because polling with `backup list` would disturb the measurements. */
  #listIndexes(): string[] {
    const folder = path.join(this.#location, 'index');
    const names = existsSync(folder) ? readdirSync(folder) : [];
    return names.filter((name) => name.includes('-full-'));
  }

  async #time(...args: readonly string[]): Promise<number> {
    const startedAt = performance.now();
    const { code, stderr } = await this.#start(...args).ended;
    if (code !== 0) throw new Error(`undermoon ${args.join(' ')} failed:\n${stderr}`);
    return (performance.now() - startedAt) / 1000;
  }

  #start(...args: readonly string[]): RunningProgram {
    const env = {
      UNDERMOON_BACKUP_KEY_FILE: path.join(this.directory, 'key'),
      UNDERMOON_ENGINE: findEngine().path,
    };
    return startProgram(appFile(REPOSITORY, 'undermoon'), args, { env });
  }
}
