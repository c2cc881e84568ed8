import type { Signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { formatBytes, formatDuration } from '@undermoon/runtime';

import type { Health, MigrationSummary, ServerView, Usage } from '../../src/api-types.ts';
import type { Polled } from '../api.ts';
import { capitalize, formatWholeSeconds, formatPercent } from '../lib/format.ts';
import { splitQuoted } from '../lib/text.ts';
import { Badge, Bar, Command, Loading, Notice, type Tone } from './basics.tsx';
import type { Column } from './table.tsx';

const HEALTH_LABELS = { ok: 'Healthy', warning: 'Degraded', critical: 'Critical' };
const SERVER_STATES: Record<Exclude<ServerView['state'], 'ok'>, [Tone, string]> = {
  down: ['critical', 'Down'],
  waiting: ['critical', 'Not serving'],
  full: ['critical', 'Memory full'],
  lagging: ['warning', 'Lagging'],
  syncing: ['warning', 'Syncing'],
  joining: ['neutral', 'Joining'],
  busy: ['critical', 'Busy'],
  loading: ['warning', 'Loading'],
  'write-error': ['critical', 'Cannot write'],
  denied: ['critical', 'Login rejected'],
  unknown: ['neutral', 'Unknown'],
};

/** Renders polled data, or the loading or error state. Data that could not be refreshed is marked as stale. */
export function Loaded<Data>(props: {
  from: Polled<Data>;
  children: (data: Data) => ComponentChildren;
}) {
  const { data, error } = props.from;
  if (data === null) {
    return error === null ? <Loading /> : <Notice tone="critical">{capitalize(error)}</Notice>;
  }
  return (
    <>
      {error !== null && <p class="refresh-error">Not up to date: {error}</p>}
      {props.children(data)}
    </>
  );
}

/** A message of the broker. The commands in a fix can be copied. */
export function Message({ text, isFix = false }: { text: string; isFix?: boolean }) {
  return splitQuoted(capitalize(text), isFix).map((part) => {
    if (part.kind === 'command') return <Command text={part.text} />;
    return part.kind === 'code' ? <code>{part.text}</code> : part.text;
  });
}

export function Notices({
  messages,
  tone = 'warning',
}: {
  messages: readonly string[];
  tone?: Tone;
}) {
  return messages.map((text) => (
    <Notice key={text} tone={tone}>
      <Message text={text} />
    </Notice>
  ));
}

export function HealthBadge({ health }: { health: Health }) {
  return <Badge tone={health}>{HEALTH_LABELS[health]}</Badge>;
}

/** The state of a Redis server if it is unusual, otherwise the lag of a replica. */
export function ServerState({ server: { state, lagMs } }: { server: ServerView }) {
  if (state !== 'ok')
    return <Badge tone={SERVER_STATES[state][0]}>{SERVER_STATES[state][1]}</Badge>;
  return lagMs === null ? null : <span class="muted">lag {formatDuration(lagMs)}</span>;
}

/** Memory in use, with a bar if there is a limit. */
export function Memory({ usage: { memoryBytes, maxMemoryBytes } }: { usage: Usage }) {
  if (memoryBytes === null || maxMemoryBytes === null)
    return <span>{formatBytes(memoryBytes)}</span>;
  const fraction = memoryBytes / maxMemoryBytes;
  return (
    <Bar fraction={fraction} tone={fraction >= 0.9 ? 'warning' : 'info'}>
      {formatBytes(memoryBytes)} <span class="muted">{formatPercent(fraction)}</span>
    </Bar>
  );
}

export const MEMORY_COLUMN: Column<Usage> = {
  header: 'Memory',
  isNumeric: true,
  sortBy: ({ memoryBytes }) => memoryBytes,
  render: (usage) => <Memory usage={usage} />,
};

export function Progress({ label, done }: { label: string; done: number }) {
  return (
    <span class="bar-row">
      <progress aria-label={label} value={done} />
      <span>{formatPercent(done)}</span>
    </span>
  );
}

/** The time that the migrations of a cluster still need, or why they do not advance. */
export function TimeLeft({ migration: { state, remainingMs } }: { migration: MigrationSummary }) {
  if (state === 'stalled') return <span class="warning toned">Stalled</span>;
  if (state === 'paused') return <span>Paused</span>;
  return (
    <span>
      {remainingMs === null ? 'Estimating…' : `About ${formatWholeSeconds(remainingMs)} left`}
    </span>
  );
}

export function Search({ label, value }: { label: string; value: Signal<string> }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value.value}
      onInput={({ currentTarget }) => (value.value = currentTarget.value)}
    />
  );
}
