import type { MigrationStatus, ScalingEvent } from '@undermoon/admin';
import { describeMigrationProblem } from '@undermoon/admin/internal';
import type { ShapeStatus } from '@undermoon/broker-api/client';

import { LiveScreen } from './live-screen.ts';
import { printJson, printText } from './print.ts';
import { formatTable } from './status-table.ts';

const HEAD = ['FROM', 'TO', 'SLOTS', 'STATE', 'DONE', 'KEYS', 'MB/S', 'LAG', 'LEFT'] as const;
const BAR_WIDTH = 10;
const PHASES: Readonly<Record<ShapeStatus['phase'], string>> = {
  syncing: 'assigning servers and waiting for replicas to sync',
  migrating: 'migrating slots',
  cleanup: 'deleting the migrated keys from their sources',
  complete: 'checking the servers',
};

/** Prints the progress of a scaling operation as JSON lines, as text, or as a live table on a terminal. */
export class ScalingPrinter {
  /** What the operation waits for: the broker's response, the change itself, or the final check of the servers. */
  phase: 'request' | 'change' | 'check' = 'request';
  readonly #cluster: string;
  readonly #isJson: boolean;
  readonly #screen: LiveScreen | null;
  #previous: readonly MigrationStatus[] = [];
  #previousAt = 0;
  #lastStep = '';

  constructor(cluster: string, isJson: boolean) {
    this.#cluster = cluster;
    this.#isJson = isJson;
    this.#screen = process.stdout.isTTY && !isJson ? new LiveScreen(process.stdout) : null;
  }

  print(event: ScalingEvent): void {
    switch (event.type) {
      case 'planned':
        this.phase = 'change';
        return this.#printEither(
          { rebalanced: this.#cluster, migrations: event.migrationCount },
          `${event.migrationCount} migrations planned; list them with "undermoon cluster migrations ${this.#cluster}"`,
        );
      case 'shape':
        this.phase = event.status.phase === 'complete' ? 'check' : 'change';
        return this.#printShape(event.status);
      case 'progress':
        return this.#printProgress(event.migrations);
      case 'cleanup':
        return this.#printCleanup(event);
      case 'migrated':
      case 'cancelled': {
        const { from, to, slots, slotCount } = event.migration;
        const isCancelled = event.type === 'cancelled';
        return this.#printEither(
          { event: isCancelled ? 'cancelled' : 'migrated', from, to, slots },
          isCancelled
            ? `cancelled: ${slotCount} slots remain on ${from}: ${slots}`
            : `migrated ${slotCount} slots from ${from} to ${to}: ${slots}`,
        );
      }
      case 'broker-unreachable': {
        const consequence =
          this.#previous.length > 0 ? 'migrations continue without it' : 'retrying';
        return this.#printLine(`the broker is unreachable; ${consequence}`);
      }
    }
  }

  #printShape(status: ShapeStatus): void {
    const step = status.blocker === null ? PHASES[status.phase] : `blocked: ${status.blocker}`;
    if (this.#isJson) printJson({ event: 'shape', ...status });
    else this.#printStep(step);
  }

  #printCleanup({ servers }: Extract<ScalingEvent, { type: 'cleanup' }>): void {
    if (this.#isJson) return printJson({ event: 'cleanup', servers });
    this.#printStep(PHASES.cleanup);
    this.#screen?.draw(
      servers.map(({ address, deletedKeys }) => `${address}: ${deletedKeys} keys deleted`),
    );
  }

  #printStep(step: string): void {
    if (step !== this.#lastStep) this.#printLine(step);
    this.#lastStep = step;
  }

  #printProgress(migrations: readonly MigrationStatus[]): void {
    if (this.#isJson) {
      if (migrations.length > 0)
        printJson({ event: 'progress', migrations: migrations.map(toJson) });
      return;
    }
    const now = performance.now();
    const rows = migrations.map((migration) => {
      const { from, to, slots, problem } = migration;
      const last = this.#previous.find(
        (each) => each.from === from && each.to === to && each.slots === slots,
      );
      if (problem !== '' && problem !== last?.problem)
        this.#printLine(describeMigrationProblem(migration));
      return formatRow(migration, last ?? migration, (now - this.#previousAt) / 1000);
    });
    this.#screen?.draw(rows.length === 0 ? [] : formatTable(HEAD, rows).split('\n'));
    this.#previous = migrations;
    this.#previousAt = now;
  }

  #printEither(json: unknown, text: string): void {
    if (this.#isJson) printJson(json);
    else this.#printLine(text);
  }

  #printLine(text: string): void {
    if (this.#screen !== null) this.#screen.printAbove(text);
    else if (!this.#isJson) printText(text);
  }
}

/** `last` is the same migration as it was `seconds` ago. */
function formatRow(migration: MigrationStatus, last: MigrationStatus, seconds: number): string[] {
  const { from, to, slotCount, state, done, keys, bytes, lagBytes } = migration;
  const bytesPerSecond = Math.max(0, bytes - last.bytes) / seconds;
  const donePerSecond = (done - last.done) / seconds;
  return [
    from,
    to,
    String(slotCount),
    state,
    `${'█'.repeat(Math.floor(done * BAR_WIDTH)).padEnd(BAR_WIDTH, '░')} ${Math.floor(done * 100)} %`,
    String(keys),
    (bytesPerSecond / 1e6).toFixed(1),
    `${Math.ceil(lagBytes / 1000)} kB`,
    donePerSecond > 0 ? `${Math.ceil((1 - done) / donePerSecond)} s` : '',
  ];
}

function toJson(migration: MigrationStatus): unknown {
  const { from, to, slots, state, done, keys, bytes, lagBytes, problem } = migration;
  return { from, to, slots, state, done, keys, bytes, lagBytes, problem };
}
