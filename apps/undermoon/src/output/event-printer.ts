import { findIncidents, type Incident } from '@undermoon/admin';
import type { TimelineEvent } from '@undermoon/broker-api/client';
import { TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';
import { formatDuration, formatTime } from '@undermoon/runtime';

import { printJson, printText } from './print.ts';

/** What `undermoon events` prints, and how. */
export interface EventPrinterOptions {
  /** The start of the period, in Unix milliseconds. An incident counts if it was not over by then, or had an event afterwards. */
  readonly since: number | null;
  readonly cluster: string | null;
  /** The number of past incidents and single events. */
  readonly limit: number;
  readonly isJson: boolean;
  /** Prints every event by itself, without grouping them into incidents. */
  readonly isRaw: boolean;
  /** Lists the events of an incident in text too. JSON always has them. */
  readonly isExpanded: boolean;
}

type Entry = Incident | TimelineEvent;

/** Prints a timeline as incidents, and the events that belong to none. */
export class EventPrinter {
  readonly #options: EventPrinterOptions;
  #events: readonly TimelineEvent[] = [];
  /** The line of each incident, as of the last events. */
  #lines = new Map<number, string>();

  constructor(options: EventPrinterOptions) {
    this.#options = options;
  }

  /** Prints the newest entries, oldest first, and returns their number. */
  printPast(events: readonly TimelineEvent[]): number {
    const entries = this.#add(events).slice(-this.#options.limit);
    for (const entry of entries) this.#print(entry, 0);
    return entries.length;
  }

  /** Prints the events that follow, and an incident again whenever its line changes. */
  printNew(events: readonly TimelineEvent[]): void {
    const firstId = events[0]?.id ?? Infinity;
    const lines = this.#lines;
    const { isExpanded, isJson } = this.#options;
    for (const entry of this.#add(events)) {
      const own = 'events' in entry ? entry.events : [entry];
      const hasNews = own.some(({ id }) => id >= firstId);
      if (
        !('events' in entry) || isExpanded || isJson
          ? hasNews
          : lines.get(entry.id) !== formatIncident(entry)
      )
        this.#print(entry, firstId);
    }
  }

  #add(added: readonly TimelineEvent[]): Entry[] {
    const { since, cluster, isRaw } = this.#options;
    // Drop the events that were sent again, which happens after the position in the timeline was lost.
    const earlier = this.#events.filter(({ id }) => id < (added[0]?.id ?? Infinity));
    const events = [...earlier, ...added].slice(-2 * TIMELINE_EVENTS_MAX);
    const incidents = isRaw ? [] : findIncidents(events);
    const folded = new Set(incidents.flatMap((incident) => incident.events));
    this.#events = events;
    this.#lines = new Map(incidents.map((incident) => [incident.id, formatIncident(incident)]));
    const isRecent = ({ time }: TimelineEvent): boolean => time >= (since ?? 0);
    const selected = [
      ...incidents.filter(
        (each) =>
          (cluster === null || each.clusters.includes(cluster)) &&
          (each.state !== 'resolved' || each.events.some(isRecent)),
      ),
      ...events.filter(
        (each) => !folded.has(each) && isRecent(each) && (cluster ?? each.cluster) === each.cluster,
      ),
    ];
    return isRaw ? selected : selected.toSorted((a, b) => getTime(a) - getTime(b) || a.id - b.id);
  }

  #print(entry: Entry, firstId: number): void {
    const { isJson, isExpanded } = this.#options;
    if (!('events' in entry)) return isJson ? printJson(entry) : printText(formatEvent(entry));
    if (isJson)
      return printJson({
        kind: 'incident',
        time: entry.startedAt,
        message: entry.summary,
        ...entry,
      });
    printText(formatIncident(entry));
    for (const event of isExpanded ? entry.events : [])
      if (event.id >= firstId) printText(`  ${formatEvent(event)}`);
  }
}

function getTime(entry: Entry): number {
  return 'events' in entry ? entry.startedAt : entry.time;
}

function formatLine(time: number, severity: string, text: string): string {
  return `${formatTime(time, 'seconds')}  ${severity.padEnd(8)}  ${text}`;
}

function formatEvent({ time, severity, message, actor }: TimelineEvent): string {
  return formatLine(time, severity, `${message}${actor === null ? '' : `  (by ${actor})`}`);
}

function formatIncident(incident: Incident): string {
  const { startedAt, endedAt, resolvedAt, state, severity, summary } = incident;
  const seconds = Math.round(((resolvedAt ?? endedAt ?? startedAt) - startedAt) / 1000);
  const after = seconds === 0 ? '' : `, ${state} after ${formatDuration(seconds * 1000)}`;
  return formatLine(
    startedAt,
    severity,
    `Incident${state === 'ongoing' ? ', ongoing' : after}: ${summary}`,
  );
}
