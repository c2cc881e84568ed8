import { mkdirSync, readdirSync } from 'node:fs';
import path from 'node:path';

import { initBackup, runBackup } from '@undermoon/backup';
import type { LocalCluster } from '@undermoon/local-cluster';
import { getErrorMessage } from '@undermoon/runtime';

import { createLogger, explainBackupError } from '../backup/output.ts';
import { usage } from '../command-line.ts';
import type { BackupInfo } from './ready-info.ts';
import type { Reporter } from './reporter.ts';

/** Frequent uploads let `backup log` show a write almost at once. */
const SCHEDULE = { uploadIntervalMs: 2000, keepMs: 24 * 3_600_000 };

/** The archiver of `undermoon up --backup`. */
export class LocalBackup {
  readonly info: BackupInfo;
  readonly #stopping = new AbortController();
  #stopped: Promise<void> | undefined;

  /**
   * Every start creates a new cluster, which gets the next numbered archive in `directory`. They share one key.
   * @throws CommandError USAGE if the directory is unusable
   */
  constructor(directory: string) {
    let names: string[];
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      names = readdirSync(directory);
    } catch (error) {
      throw usage(`--backup: ${getErrorMessage(error)}`);
    }
    if (names.includes('archive.json'))
      throw usage(
        `--backup: ${directory} is an archive. Pass the directory that holds the archives`,
      );
    const last = Math.max(0, ...names.filter((name) => /^\d{1,9}$/.test(name)).map(Number));
    this.info = {
      location: path.resolve(directory, `${last + 1}`),
      previous: last === 0 ? null : path.resolve(directory, `${last}`),
      keyFile: path.resolve(directory, 'backup.key'),
    };
  }

  /** Resolves at the first restorable point, or after `stopSignal`. Later failures become events. */
  async start(cluster: LocalCluster, reporter: Reporter, stopSignal: AbortSignal): Promise<void> {
    const { location, keyFile: file } = this.info;
    const options = { ...cluster.adminOptions, cluster: cluster.name, location, key: { file } };
    const signal = AbortSignal.any([stopSignal, this.#stopping.signal]);
    // The ready object must be the first line of the JSON output.
    let warn = reporter.note;
    const logger = createLogger((text, { level }) => level === 'info' || warn(text));
    reporter.progress('taking the first backup');
    await initBackup(options).catch(explainBackupError);
    await new Promise((onRestorable, reject) => {
      const running = runBackup({ ...options, ...SCHEDULE, signal, logger, onRestorable });
      this.#stopped = running.then(onRestorable, (error: Error) => {
        warn(`the archiver stopped: ${error.message}`);
        reject(error);
      });
    }).catch(explainBackupError);
    warn = (message) => reporter.event({ event: 'backup-unhealthy', message });
  }

  /** Uploads the last writes. Call it before the cluster stops. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#stopped;
  }
}
