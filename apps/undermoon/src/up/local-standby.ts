import { existsSync } from 'node:fs';
import path from 'node:path';

import { runStandby } from '@undermoon/backup';
import type { LocalCluster, LocalClusterOptions } from '@undermoon/local-cluster';

import { createLogger, explainBackupError, nameFlags } from '../backup/output.ts';
import { usage } from '../command-line.ts';
import type { Reporter } from './reporter.ts';

/** The standby of `undermoon up --standby`. */
export class LocalStandby {
  readonly location: string;
  readonly #keyFile: string;
  readonly #stopping = new AbortController();
  #stopped: Promise<void> | undefined;

  /**
   * The key is by default where `up --backup` keeps it.
   * @throws CommandError USAGE if there is none
   */
  constructor(location: string, env: LocalClusterOptions['env']) {
    this.location = /^\w+:\//.test(location) ? location : path.resolve(location);
    this.#keyFile = env?.['UNDERMOON_BACKUP_KEY_FILE'] || path.resolve(location, '../backup.key');
    if (!existsSync(this.#keyFile))
      throw usage(
        `--standby: there is no key in ${this.#keyFile}. Pass an archive of "undermoon up --backup", such as backups/1, or set UNDERMOON_BACKUP_KEY_FILE`,
      );
  }

  /** Replaces the new, empty cluster by the standby. Resolves at its first point, or after `stopSignal`. */
  async start(cluster: LocalCluster, reporter: Reporter, stopSignal: AbortSignal): Promise<void> {
    const { adminOptions, credentialFiles, name } = cluster;
    const options = {
      ...adminOptions,
      tls: { ...adminOptions.tls, ...credentialFiles?.tls },
      cluster: name,
      location: this.location,
      key: { file: this.#keyFile },
      signal: AbortSignal.any([stopSignal, this.#stopping.signal]),
      logger: createLogger((text, { level }) => level === 'info' || reporter.note(nameFlags(text))),
    };
    reporter.progress('loading the archive');
    await cluster.brokerClient.deleteCluster(name);
    await new Promise((onPoint, reject) => {
      this.#stopped = runStandby({ ...options, onPoint }).then(onPoint, (error: Error) => {
        reporter.note(`the standby stopped: ${nameFlags(error.message)}`);
        reject(error);
      });
    }).catch(explainBackupError);
  }

  /** Call it before the cluster stops. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#stopped;
  }
}
