import { AdminError } from '@undermoon/admin';
import { BackupError, type Progress } from '@undermoon/backup';
import {
  formatBytes,
  formatDuration,
  formatTime,
  type LogFields,
  type Logger,
} from '@undermoon/runtime';

import { CommandError } from '../errors.ts';
import { LiveScreen } from '../output/live-screen.ts';
import { printJson, printText, toPrintable } from '../output/print.ts';

const REDRAW_MS = 200;
const LOG_INTERVAL_MS = 5000;
/** A longer silence separates two of the archiver's snapshots. */
const SILENCE_MAX_MS = 60_000;

/** Prints results on stdout, and warnings and progress on stderr: live on a terminal, otherwise a line every 5 seconds. */
export class BackupOutput {
  readonly #isJson: boolean;
  readonly #screen = process.stderr.isTTY ? new LiveScreen(process.stderr) : null;
  /** The sample from which the rate is measured. */
  #start = { phase: '', doneBytes: 0, time: 0 };
  #last = { doneBytes: 0, time: 0 };
  #printedAt = 0;

  constructor(isJson: boolean) {
    this.#isJson = isJson;
  }

  print(json: unknown, ...lines: string[]): void {
    this.clearProgress();
    if (this.#isJson) printJson(json);
    else printText(lines.join('\n'));
  }

  /** Prints lines that the JSON output leaves out. */
  explain(...lines: string[]): void {
    if (!this.#isJson) this.print(null, ...lines);
  }

  /** Prints text that must be seen even with JSON output, which is why it then goes to stderr. */
  announce(text: string): void {
    this.clearProgress();
    if (this.#isJson) process.stderr.write(`${toPrintable(text)}\n`);
    else printText(text);
  }

  readonly onWarning = (message: string): void => {
    this.clearProgress();
    process.stderr.write(`undermoon: ${nameFlags(message)}\n`);
  };

  readonly onProgress = ({ phase, doneBytes, totalBytes }: Progress): void => {
    const time = performance.now();
    const isRestart = doneBytes < this.#last.doneBytes || time - this.#last.time > SILENCE_MAX_MS;
    if (isRestart || phase !== this.#start.phase) this.#start = { phase, doneBytes, time };
    this.#last = { doneBytes, time };
    if (time - this.#printedAt < (this.#screen === null ? LOG_INTERVAL_MS : REDRAW_MS)) return;
    this.#printedAt = time;
    const total = Math.max(doneBytes, totalBytes, 1);
    const measured = doneBytes - this.#start.doneBytes;
    const bytesPerMs = measured / (time - this.#start.time);
    const leftMs = 1000 * Math.ceil((total - doneBytes) / bytesPerMs / 1000);
    // Less than a percent says little about the rate.
    const left =
      measured >= total / 100 && leftMs > 0 ? `, about ${formatDuration(leftMs)} left` : '';
    const line = `${phase}: ${Math.floor((100 * doneBytes) / total)} % of ${formatBytes(total)}${left}`;
    if (this.#screen === null) process.stderr.write(`${line}\n`);
    else this.#screen.draw([line]);
  };

  clearProgress(): void {
    this.#screen?.draw([]);
  }
}

/** Creates a logger that passes on each message except debug messages, as text and as a record. */
export function createLogger(
  write: (text: string, record: { level: string; time: string; msg: string }) => void,
): Logger {
  const log = (level: string) => (fields: LogFields, msg: string) => {
    const details = Object.values(fields).map((value) => `: ${String(value)}`);
    write(msg + details.join(''), { level, time: formatTime(Date.now()), ...fields, msg });
  };
  return { debug: () => undefined, info: log('info'), warn: log('warn'), error: log('error') };
}

/** Creates the logger of a command that runs until it is stopped. */
export function createServiceLogger(output: BackupOutput): Logger {
  return createLogger((text, record) =>
    output.print(record, `${record.time}  ${record.level.padEnd(5)}  ${nameFlags(text)}`),
  );
}

/** Rethrows an expected failure of the library as a `CommandError` that names flags instead of options. */
export function explainBackupError(cause: unknown): never {
  if (!(cause instanceof BackupError || cause instanceof AdminError)) throw cause;
  const code = cause.code === 'INVALID_ARGUMENT' ? 'USAGE' : 'FAILED';
  // Without the manifest, verification fails in the same way.
  const canVerify = cause.code === 'DAMAGED' && !cause.message.startsWith('archive.json');
  const advice = canVerify
    ? '. "undermoon backup verify" finds the newest point that can be restored'
    : '';
  throw new CommandError(code, nameFlags(cause.message) + advice, { cause });
}

const RENAMED: Readonly<Record<string, string>> = {
  key: 'key-file',
  from: 'since',
  to: 'until',
  databases: 'db',
  shards: 'shard',
};

/** Replaces the names of the library's options with those of the flags. */
export function nameFlags(message: string): string {
  return toPrintable(message).replaceAll(
    /(?<![^\s(])options\.(\w+?)(?:Ms)?\b/g,
    (_, name: string) => `--${RENAMED[name] ?? name.replaceAll(/[A-Z]/g, '-$&').toLowerCase()}`,
  );
}
