import { randomUUID } from 'node:crypto';

import {
  planAction,
  type AccessOptions,
  type ActionPlan,
  type AdminOptions,
  type ScalingEvent,
} from '@undermoon/admin';
import type { BrokerRouteName, ConsoleRequest, MonitorHost } from '@undermoon/broker-api';

import { isDeepEqual } from '@undermoon/runtime/node';
import type { Action, ActionKind, Confirmation, Operation, Preview } from './api-types.ts';
import { ConsoleError, describeError } from './errors.ts';

/** The broker route whose access rule applies to each action and to its preview. */
export const ACTION_ROUTES: Readonly<Record<ActionKind, BrokerRouteName>> = {
  create: 'createCluster',
  scale: 'changeShape',
  rebalance: 'rebalanceCluster',
  pause: 'pauseMigrations',
  resume: 'resumeMigrations',
  cancel: 'cancelMigrations',
  drain: 'drainProxy',
  undrain: 'undrainProxy',
  failover: 'failover',
  configure: 'changeClusterConfig',
  delete: 'deleteCluster',
};

/** How long a drain waits for replicas to be in sync. */
const DRAIN_WAIT_MS = 10_000;
const STEPS_MAX = 50;
const PREVIEW_TTL_MS = 300_000;
const ENDED_TTL_MS = 3_600_000;
/** Each caller can have this many previews, running operations and ended ones, so that none can displace another's. */
const PER_ACTOR_MAX = 10;

const PHASES = {
  syncing: 'Assigning servers and waiting for replicas to sync.',
  migrating: 'Migrating slots.',
  cleanup: 'Deleting migrated keys from their sources.',
  complete: 'Checking the servers.',
};

type Sender = Pick<ConsoleRequest, 'caller' | 'checkAccess' | 'createClient'>;

interface PendingAction {
  readonly action: Action;
  readonly plan: ActionPlan;
  readonly actor: string;
  readonly createdAt: number;
}

/** Previews actions and runs the confirmed ones in the background, each with the identity of its caller. */
export class Operations {
  /** Increases whenever `list` would return something else. */
  version = 0;
  readonly #host: MonitorHost;
  readonly #access: AccessOptions;
  readonly #signal: AbortSignal;
  readonly #previews = new Map<string, PendingAction>();
  /** Oldest first. */
  readonly #operations = new Map<string, Operation>();

  constructor(host: MonitorHost, access: AccessOptions, signal: AbortSignal) {
    this.#host = host;
    this.#access = access;
    this.#signal = signal;
  }

  /** Returns the running and the recent operations, newest first. */
  list(): Operation[] {
    const since = this.#host.clock.now() - ENDED_TTL_MS;
    return [...this.#operations.values()]
      .filter((each) => (each.endedAt ?? Infinity) > since)
      .toReversed();
  }

  async preview(sender: Sender, action: Action): Promise<Preview> {
    checkAccess(sender, action);
    const plan = await this.#plan(sender, action);
    const { summary, command, steps = [], tolerance = [], warnings = [], risk } = plan;
    const id = plan.isEmpty ? null : randomUUID();
    if (id !== null) {
      const createdAt = this.#host.clock.monotonicMs();
      this.#previews.set(id, { action, plan, actor: sender.caller.actor, createdAt });
      evict(this.#previews, (each) => each.createdAt, createdAt - PREVIEW_TTL_MS);
    }
    return {
      id,
      action,
      summary,
      steps:
        steps.length > STEPS_MAX
          ? [...steps.slice(0, STEPS_MAX - 1), `… and ${steps.length - STEPS_MAX + 1} more`]
          : steps,
      tolerance,
      warnings: [...warnOfOtherOwners(this.#host, action), ...warnings],
      dataLoss: risk?.dataLoss ?? null,
      confirmText: risk?.confirmText ?? null,
      command,
    };
  }

  async start(sender: Sender, { previewId: id, confirmText }: Confirmation): Promise<Operation> {
    const { clock } = this.#host;
    const pending = this.#previews.get(id);
    const since = clock.monotonicMs() - PREVIEW_TTL_MS;
    if (pending?.actor !== sender.caller.actor || pending.createdAt < since) {
      const message = 'the preview has expired or was already used; preview the action again';
      throw new ConsoleError('PREVIEW_EXPIRED', message);
    }
    const { action, plan, actor } = pending;
    checkAccess(sender, action);
    if (plan.risk !== undefined && confirmText !== plan.risk.confirmText) {
      const message = `this action can lose data; type "${plan.risk.confirmText}" to confirm it`;
      throw new ConsoleError('CONFIRMATION_REQUIRED', message);
    }
    this.#previews.delete(id);
    await this.#checkUnchanged(sender, pending);
    const running = this.list().filter((each) => each.actor === actor && each.endedAt === null);
    if (running.length >= PER_ACTOR_MAX) {
      const message = `${running.length} of your actions are running; wait for one to end`;
      throw new ConsoleError('OVERLOADED', message);
    }
    const operation: Operation = {
      id,
      action,
      cluster: plan.cluster,
      summary: plan.summary,
      actor,
      state: 'running',
      message: 'In progress.',
      startedAt: clock.now(),
      endedAt: null,
    };
    this.#store(operation);
    void this.#run(sender, operation, plan);
    return operation;
  }

  #plan(sender: Sender, request: Action): Promise<ActionPlan> {
    const action =
      request.kind === 'configure'
        ? { ...request, settings: { [request.name]: request.value } }
        : { ...request, ...(request.kind === 'drain' && { waitMs: DRAIN_WAIT_MS }) };
    return this.#runAs(sender, (admin) => planAction({ ...admin, action }));
  }

  /** Throws if the plan differs from its preview: a scale-out might now scale in, or a failover lose data. */
  async #checkUnchanged(sender: Sender, { action, plan }: PendingAction): Promise<void> {
    // A measurement never repeats exactly, and the previewed moves are the ones that are carried out.
    if (action.kind === 'rebalance' && ['memory', 'traffic'].includes(action.by)) return;
    const current = await this.#plan(sender, action);
    if (isDeepEqual({ ...current, run: null }, { ...plan, run: null })) return;
    const message = 'the cluster has changed since the preview; preview the action again';
    throw new ConsoleError('PREVIEW_EXPIRED', message);
  }

  async #run(sender: Sender, operation: Operation, plan: ActionPlan): Promise<void> {
    const { clock, logger } = this.#host;
    const onProgress = (event: ScalingEvent): void => {
      const message = describeStep(event);
      if (message !== null) this.#store({ ...operation, message });
    };
    try {
      const result = await this.#runAs(sender, (admin) =>
        plan.run(admin, { onProgress, waitWhilePaused: true }),
      );
      const message = [result.message, ...(result.warnings ?? [])].join(' ');
      const state = result.isPartial ? 'failed' : 'succeeded';
      this.#store({ ...operation, state, message, endedAt: clock.now() });
    } catch (error) {
      const failure = describeError(error);
      if (failure === null) logger.error({ error }, 'an action of the console failed');
      const message = failure?.message ?? 'internal error; see the broker log for details';
      const state = failure?.error === 'MIGRATION_CANCELLED' ? 'cancelled' : 'failed';
      this.#store({ ...operation, state, message, endedAt: clock.now() });
    }
  }

  async #runAs<T>(sender: Sender, callback: (admin: AdminOptions) => Promise<T>): Promise<T> {
    const broker = sender.createClient();
    const close = (): void => void broker.close();
    this.#signal.addEventListener('abort', close);
    try {
      return await callback({ ...this.#access, broker, signal: this.#signal });
    } finally {
      this.#signal.removeEventListener('abort', close);
      await broker.close();
    }
  }

  #store(operation: Operation): void {
    this.version++;
    this.#operations.set(operation.id, operation);
    evict(this.#operations, ({ endedAt }) => endedAt, this.#host.clock.now() - ENDED_TTL_MS);
  }
}

/** Keeps the newest entries of each actor, if their time is at least `since`, and all entries without a time. */
function evict<Entry extends { readonly actor: string }>(
  entries: Map<string, Entry>,
  getTime: (entry: Entry) => number | null,
  since: number,
): void {
  const counts = new Map<string, number>();
  const newestFirst = [...entries]
    .toSorted(([, a], [, b]) => Number(getTime(a)) - Number(getTime(b)))
    .toReversed();
  for (const [id, entry] of newestFirst) {
    const time = getTime(entry);
    if (time === null) continue;
    const count = (counts.get(entry.actor) ?? 0) + 1;
    counts.set(entry.actor, count);
    if (count > PER_ACTOR_MAX || time < since) entries.delete(id);
  }
}

function warnOfOtherOwners(host: MonitorHost, action: Action): string[] {
  if (host.getRole() === 'standby') {
    return ['This broker is a standby. A change made here conflicts with the primary.'];
  }
  const isInResource =
    action.kind === 'configure'
      ? ['durability', 'failover_max_loss', 'sharding'].includes(action.name)
      : ['create', 'scale', 'delete'].includes(action.kind);
  // The operator's brokers run in ordered mode.
  if (!host.state().enableOrderedProxy || !isInResource) return [];
  return [
    'If the Kubernetes operator manages this cluster, it will undo this change. Change the Undermoon resource instead.',
  ];
}

function checkAccess(sender: Sender, action: Action): void {
  const params = 'proxy' in action ? { address: action.proxy } : { name: action.cluster };
  const movesMasters = action.kind === 'rebalance' && action.by === 'masters';
  sender.checkAccess(movesMasters ? 'balanceCluster' : ACTION_ROUTES[action.kind], params);
}

function describeStep(event: ScalingEvent): string | null {
  if (event.type === 'progress' && event.migrations.length > 0)
    return event.migrations.some(({ state }) => state === 'paused') ? 'Paused.' : PHASES.migrating;
  if (event.type === 'cleanup') return PHASES.cleanup;
  if (event.type !== 'shape') return null;
  const { blocker, phase } = event.status;
  return blocker === null ? PHASES[phase] : `Blocked: ${blocker}.`;
}
