import type { BackupDamage, BrokerClient } from '@undermoon/broker-api/client';
import { getErrorMessage, type Logger } from '@undermoon/runtime';

import type { Archive } from '../archive/archive.ts';
import { findBackup } from '../find-backup.ts';
import { sampleArchive } from './sample-archive.ts';

/** The maximum number of findings that wait to be reported. It exceeds the number that the broker records. */
const UNREPORTED_MAX = 64;

interface MonitorOptions {
  readonly archive: Archive;
  readonly broker: BrokerClient;
  readonly cluster: string;
  readonly logger: Logger;
}

/**
 * Verifies samples of the archive. The broker keeps the findings, so they outlast a restart, and include those of other
 * archivers and of `backup verify`.
 */
export class DamageMonitor {
  /** Why the last sample could not be verified or reported, or `null`. */
  error: string | null = null;
  readonly #options: MonitorOptions;
  readonly #avoid: (objects: readonly string[]) => void;
  #recorded: readonly BackupDamage[] = [];
  #unreported: readonly BackupDamage[] = [];

  /** @param avoid Called with objects that later points must not need. */
  constructor(options: MonitorOptions, avoid: (objects: readonly string[]) => void) {
    this.#options = options;
    this.#avoid = avoid;
  }

  /** Fetches the findings that the broker has. */
  async load(): Promise<void> {
    const { broker, cluster } = this.#options;
    this.#recorded = (await findBackup(broker, cluster))?.damage ?? [];
    this.#avoid(this.#recorded.map(({ object }) => object));
  }

  /** Verifies one sample, and returns the time from its start until the next may start. It never rejects. */
  async check(signal: AbortSignal): Promise<number> {
    const { archive, broker, cluster, logger } = this.#options;
    let costMs = 0;
    try {
      // Without the broker, damage must still be found and avoided. The report then fails too.
      await this.load().catch(() => undefined);
      const known = [...this.#unreported, ...this.#recorded];
      const sample = await sampleArchive(archive, known, signal);
      const { resolved } = sample;
      costMs = sample.costMs;
      this.#avoid(sample.damage.map(({ object }) => object));
      const found = sample.damage.filter(({ object }) =>
        known.every((one) => one.object !== object),
      );
      for (const { message } of found) logger.error({ error: message }, 'the archive is damaged');
      this.#unreported = [...found, ...this.#unreported]
        .filter(({ object }) => !resolved.includes(object))
        .slice(0, UNREPORTED_MAX);
      const verification = { scope: 'sample', damage: this.#unreported, resolved } as const;
      await broker.reportBackupCheck(cluster, { archiveId: archive.manifest.id, verification });
      this.#unreported = [];
      this.error = null;
    } catch (error) {
      if (!signal.aborted) this.error = getErrorMessage(error);
    }
    return costMs;
  }
}
