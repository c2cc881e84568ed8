// The interface between a broker and its monitor, so that neither package depends on the other.
import type { Clock, Logger, TlsOptions } from '@undermoon/runtime';
import type { Secret } from '@undermoon/runtime/node';
import type { BrokerClient } from './client/broker-calls.ts';
import type { MetaSnapshot } from './contract/meta-store.ts';
import type { ReportedProblem, TimelineEvent } from './contract/timeline.ts';

/** Finds the problems of a broker's clusters, as returned by `createBrokerMonitor` of `@undermoon/admin`. */
export interface BrokerMonitor {
  /** Called when the broker starts serving. */
  start(host: MonitorHost): void;
  /** Called before the broker stops serving. It must end all requests of the monitor to the broker. */
  stop(): void;
  /** Returns the current problems for a caller who is limited to `clusters`, or `null` if there is no data yet. */
  listProblems(clusters: readonly string[] | null): Promise<readonly ReportedProblem[] | null>;
  /** Returns, for the broker's metrics, which components would survive the failure of any one host. Empty if unknown. */
  getRedundancy(): readonly { readonly kind: string; readonly isRedundant: boolean }[];
  /** Returns, for the broker's metrics, whether each shard can be read and written. What is unknown is left out. */
  getAvailability(): readonly {
    readonly cluster: string;
    readonly shard: number;
    readonly access: 'reads' | 'writes';
    readonly isAvailable: boolean;
  }[];
}

/** What a broker provides to its monitor. */
export interface MonitorHost {
  /** An in-process client with the role `admin`. */
  readonly client: BrokerClient;
  /** `false` if the broker has neither `token` nor `authorize`. */
  readonly isAuthenticating: boolean;
  /** The password for the proxies. */
  readonly controlPassword: Secret | null;
  /** The certificates for connections to the proxies. */
  readonly tls: TlsOptions | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Returns the current state, which is immutable. */
  state(): MetaSnapshot;
  /**
   * Returns a number that changes with the state, the health of the storage, and what the broker knows about coordinators,
   * other brokers and links. It is `null` on a follower, which gets these from the leader.
   */
  getRevision(): number | null;
  /** A `follower` shares its storage with a leader. A `standby` mirrors a primary and has not taken over. */
  getRole(): 'active' | 'follower' | 'standby';
  /** Adds those events to the timeline that it does not have yet. Resolves to `false` if they cannot be saved now. */
  recordProblems(events: readonly ProblemEvent[]): Promise<boolean>;
}

/** The start, the change or the end of a problem, or something else that a monitor has seen. */
export interface ProblemEvent extends Pick<TimelineEvent, 'severity' | 'message' | 'cluster'> {
  readonly kind:
    | `problem-${'started' | 'changed' | 'ended'}`
    | 'outage'
    | 'commands-failed'
    | 'direct-change';
  readonly problem: NonNullable<TimelineEvent['problem']>;
}
