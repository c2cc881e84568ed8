import type { RebalancePlan, RebalanceQuery } from '@undermoon/broker-api/client';

import type { CreateClusterOptions } from '../clusters/create-cluster.ts';
import type { ScaleOptions, ScalingOptions } from '../clusters/scale-cluster.ts';
import type { SettingsOptions } from '../clusters/settings.ts';
import type { AdminOptions } from '../context.ts';
import type { DrainOptions, FailoverOptions } from '../proxies/role-changes.ts';

/** The fields of each kind of action. They mean the same as the options of the operation that carries it out. */
export interface ActionFields {
  create: Omit<CreateClusterOptions, keyof AdminOptions | 'keyPrefixes'>;
  /** Without a count, it waits for the change that is in progress. */
  scale: Pick<ScaleOptions, 'cluster' | 'shards' | 'replicas' | 'force' | 'detach'>;
  /** `masters` moves the master roles back to their preferred servers. The others migrate slots. */
  rebalance: Pick<ScaleOptions, 'cluster' | 'detach'> &
    Omit<RebalanceQuery, 'by'> & { readonly by: RebalanceQuery['by'] | 'slots' | 'masters' };
  pause: { readonly cluster: string };
  resume: { readonly cluster: string };
  cancel: { readonly cluster: string };
  drain: {
    readonly proxy: string;
    /** If the proxies of all replicas of a master are drained, waits `waitMs` for one to be undrained instead of refusing. */
    readonly awaitsUndrain?: boolean | undefined;
  } & Pick<DrainOptions, 'waitMs' | 'onMove'>;
  undrain: { readonly proxy: string };
  failover: { readonly proxy: string } & Pick<FailoverOptions, 'node' | 'force'>;
  configure: Pick<SettingsOptions, 'cluster' | 'settings'>;
  delete: { readonly cluster: string };
}

/** A change that `planAction` can plan. */
export type Action<Kind extends keyof ActionFields = keyof ActionFields> = {
  [Each in Kind]: { readonly kind: Each } & ActionFields[Each];
}[Kind];

/** What an action would do, and the function that carries it out. An omitted list is empty. */
export interface ActionPlan {
  /** `null` for a proxy that is in no cluster. */
  readonly cluster: string | null;
  /** One sentence. */
  readonly summary: string;
  /** The same action in the CLI. */
  readonly command: string;
  /** There is nothing to change, as the summary says. */
  readonly isEmpty?: boolean;
  /** One line per change. */
  readonly steps?: readonly string[];
  /** Which hosts and zones can fail afterwards, one sentence each. */
  readonly tolerance?: readonly string[];
  readonly warnings?: readonly string[];
  /** What may be lost. Have the user confirm it before `run`, for example by typing `confirmText`. */
  readonly risk?: { readonly dataLoss: string; readonly confirmText: string } | undefined;
  /** The load of each master before and after a rebalance by memory or traffic. */
  readonly masters?: RebalancePlan['masters'];
  /** The plan as data, for the CLI's `--json`. */
  readonly details?: object;
  /** It takes the connection options again, because the connection that was used for planning may be closed. */
  readonly run: (
    admin: AdminOptions,
    progress?: Pick<ScalingOptions, 'onProgress' | 'waitWhilePaused'>,
  ) => Promise<ActionResult>;
}

/** The outcome of an action. */
export interface ActionResult {
  readonly message: string;
  readonly warnings?: readonly string[];
  /** Something was changed, but the action is not fully in effect, as the warnings explain. Do not report success. */
  readonly isPartial?: boolean;
  /** The outcome as data, for the CLI's `--json`. */
  readonly details?: object;
}
