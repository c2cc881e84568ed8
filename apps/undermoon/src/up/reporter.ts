import type { Snapshot } from '@undermoon/admin';
import { formatStatusTable, type TableStyle } from '../output/status-table.ts';
import { isErrorEvent, formatEvent, type UpEvent } from './events.ts';
import { LiveScreen } from '../output/live-screen.ts';
import { formatReadyMessage, type ReadyInfo } from './ready-info.ts';

/** Prints the progress and events of `undermoon up`. */
export interface Reporter {
  /** Reports a startup step. */
  readonly progress: (text: string) => void;
  /** Prints a warning or notice. */
  readonly note: (text: string) => void;
  readonly ready: (info: ReadyInfo, members: readonly string[]) => void;
  readonly event: (event: UpEvent) => void;
  readonly snapshot: (snapshot: Snapshot | null) => void;
  /** Erases the current startup step. */
  readonly close: () => void;
}

/** Output format and verbosity. */
export interface ReporterOptions {
  readonly json: boolean;
  readonly quiet: boolean;
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly hasColor: boolean;
  /** The command that runs this CLI, for use in suggested commands. `null` suggests none. */
  readonly self: string | null;
}

/** Creates a reporter that prints JSON lines, plain text, or a live status if stdout is a terminal. */
export function createReporter(options: ReporterOptions): Reporter {
  if (options.json) return createJsonReporter(options);
  return options.stdout.isTTY && !options.quiet
    ? createTerminalReporter(options)
    : createPlainReporter(options);
}

function createJsonReporter({ stdout, stderr, quiet }: ReporterOptions): Reporter {
  const print = (text: string): void => {
    if (!quiet) stderr.write(`${text}\n`);
  };
  return {
    progress: print,
    note: print,
    ready: (info) => stdout.write(`${JSON.stringify(info)}\n`),
    event: (event) => {
      if (quiet && !isErrorEvent(event)) return;
      stdout.write(`${JSON.stringify({ ...event, time: new Date().toISOString() })}\n`);
    },
    snapshot: () => undefined,
    close: () => undefined,
  };
}

function createPlainReporter({ stdout, stderr, quiet, self }: ReporterOptions): Reporter {
  const print = (text: string): void => {
    if (!quiet) stdout.write(`${text}\n`);
  };
  return {
    progress: print,
    note: print,
    ready: (info, members) => {
      const line = `ready: cluster ${info.cluster} at ${members.join(' ')}, broker ${info.broker}`;
      stdout.write(`${quiet ? line : `\n${formatReadyMessage(info, members, self)}\n`}\n`);
    },
    event: (event) => {
      if (!quiet) stdout.write(`${formatEventLine(event)}\n`);
      else if (isErrorEvent(event)) stderr.write(`${formatEventLine(event)}\n`);
    },
    snapshot: () => undefined,
    close: () => undefined,
  };
}

function createTerminalReporter({ stdout, hasColor, self }: ReporterOptions): Reporter {
  const step = new LiveScreen(stdout);
  const screen = new LiveScreen(stdout);
  const eraseStep = (): void => step.draw([]);
  return {
    progress: (text) => step.draw([text]),
    note: (text) => {
      eraseStep();
      stdout.write(`${text}\n`);
    },
    ready: (info, members) => {
      eraseStep();
      stdout.write(`${formatReadyMessage(info, members, self)}\n\n`);
    },
    event: (event) => {
      eraseStep();
      screen.printAbove(formatEventLine(event));
    },
    snapshot: (snapshot) => {
      eraseStep();
      screen.draw(formatStatusLines(snapshot, { hasColor }));
    },
    close: eraseStep,
  };
}

function formatStatusLines(snapshot: Snapshot | null, style: TableStyle): string[] {
  if (snapshot === null) return ['', 'the broker is unreachable'];
  return ['', ...formatStatusTable(snapshot, style).split('\n'), '', `epoch ${snapshot.epoch}`];
}

function formatEventLine(event: UpEvent): string {
  return `${new Date().toTimeString().slice(0, 8)}  ${formatEvent(event)}`;
}
