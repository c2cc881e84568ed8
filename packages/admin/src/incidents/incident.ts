import type { TimelineEvent } from '@undermoon/broker-api/client';

import type { Severity } from '../status/problem-codes.ts';

/** One cause and everything that followed from it. It is derived from the timeline, so later events can change it. */
export interface Incident {
  /** The ID of its first event. */
  readonly id: number;
  /** `critical` if clients were affected or may have lost writes, or if a critical event has reduced redundancy. */
  readonly severity: Exclude<Severity, 'info'>;
  /**
   * - `ongoing`: clients are affected, or they never were and the cause is neither gone nor replaced.
   * - `mitigated`: it has ended, but its cause or a consequence remains, such as a host that is still down.
   * - `resolved`: nothing remains.
   */
  readonly state: 'ongoing' | 'mitigated' | 'resolved';
  /** Unix milliseconds. */
  readonly startedAt: number;
  /** When the effect on clients ended or, without one, when the cause was gone or replaced. `null` while it is ongoing. */
  readonly endedAt: number | null;
  /** When nothing of it remained, which can be long after `endedAt`. `null` unless it is resolved. */
  readonly resolvedAt: number | null;
  /** The hosts at fault. Empty if the cause is unknown or is not on a host. */
  readonly hosts: readonly string[];
  readonly clusters: readonly string[];
  /** The cause, as in `Host h1 went down`. Like the other texts, it has no final period, and its wording may change. */
  readonly title: string;
  readonly effect: IncidentEffect;
  /** What ended it and what remains, as in `failed over shard 1 to h2:7001; the host is still down`. Empty if nothing has happened yet. */
  readonly resolution: string;
  /** The title, the effect and the resolution, as sentences. */
  readonly summary: string;
  /** Oldest first. */
  readonly events: readonly TimelineEvent[];
}

/** What an incident has meant for clients. */
export interface IncidentEffect {
  readonly outages: readonly ShardOutage[];
  /** The commands that proxies failed for lack of service or memory. A client that cannot connect is not counted. */
  readonly failedCommands: number;
  /** The acknowledged writes that were or may have been lost, in words. */
  readonly losses: readonly string[];
  /** All of this in words, or `none`. */
  readonly summary: string;
}

/** A shard that clients could not use. */
export interface ShardOutage {
  readonly cluster: string;
  /** `null` if proxies reported only that some slots were down. */
  readonly shard: number | null;
  /** What failed. */
  readonly access: 'all' | 'reads' | 'writes';
  /** The total of all periods; `null` while it lasts. */
  readonly durationMs: number | null;
  /** No probe measured it, so the duration is inferred from a failover and can be too short. */
  readonly isInferred: boolean;
}
