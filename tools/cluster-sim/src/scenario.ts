import type { Persistence } from './model/redis-server.ts';

/** Selects a host by its role when the fault starts: half of a chunk, or a spare proxy. */
export type HostRole =
  | { readonly chunk: number; readonly half: 0 | 1 }
  | { readonly spare: number };

/** A fault that starts `at` milliseconds into its incident and lasts `forMs`. */
export type Fault = { readonly at: number; readonly forMs: number } &
  /** The process is killed and later restarted. */
  (
    | { readonly kind: 'proxy-down'; readonly host: HostRole }
    | { readonly kind: 'redis-down'; readonly host: HostRole; readonly server: 0 | 1 }
    /** A power loss. Unless `keepsDisk` is set, the host restarts empty. */
    | { readonly kind: 'host-down'; readonly host: HostRole; readonly keepsDisk: boolean }
    | { readonly kind: 'proxy-frozen'; readonly host: HostRole }
    | { readonly kind: 'redis-frozen'; readonly host: HostRole; readonly server: 0 | 1 }
    /** All processes and the monotonic clock are paused. */
    | { readonly kind: 'host-suspended'; readonly host: HostRole }
    | {
        readonly kind: 'cut';
        readonly host: HostRole;
        /**
         * `control` is the broker and coordinators, `members` is the other proxy hosts, and `all` adds the clients
         * to both.
         */
        readonly from: 'all' | 'control' | 'members';
        readonly way: 'both' | 'in' | 'out';
      }
    /** Both hosts of a chunk are isolated, including from each other. */
    | { readonly kind: 'switch-down'; readonly chunk: number }
    | { readonly kind: 'power-cut'; readonly chunk: number }
    | {
        readonly kind: 'slow';
        readonly host: HostRole;
        readonly delayMs: number;
        readonly lossRatio: number;
      }
    | { readonly kind: 'coordinator-down'; readonly index: number }
    | {
        readonly kind: 'coordinator-cut';
        readonly index: number;
        readonly way: 'both' | 'in' | 'out';
      }
    | { readonly kind: 'broker-down' }
    /** The broker and all coordinators are down. */
    | { readonly kind: 'control-down' }
    /** The broker is restored from a backup taken just before the previous incident. */
    | { readonly kind: 'broker-restored' }
    | { readonly kind: 'broker-clock'; readonly byMs: number }
    /** An operator rebalances the masters. */
    | { readonly kind: 'balance' }
  );

/** A set of overlapping faults and the idle time before them. */
export interface Incident {
  readonly quietMs: number;
  readonly faults: readonly Fault[];
}

/** The complete input of a run. */
export interface Scenario {
  readonly seed: number;
  readonly chunks: number;
  readonly spares: number;
  readonly coordinators: number;
  /** `null` means a majority of the coordinators. */
  readonly failureQuorum: number | null;
  readonly persistence: Persistence;
  /** Duration of a full resync. */
  readonly fullSyncMs: number;
  readonly incidents: readonly Incident[];
}
