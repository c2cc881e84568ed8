import type { StoredProxy } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import { isAllowedWhileBehind, isInconclusive } from '../core/operations/adopt-roles.ts';
import { isAhead } from '../core/placement/reported-shards.ts';
import type { StoreCommand, StoreOutcome } from '../core/state/command.ts';
import { countShards } from '../core/state/counts.ts';
import type { RoleReport } from '../core/state/reported-roles.ts';
import { BrokerError } from '../errors.ts';
import { collectRoleReports } from '../proxies/fetch-roles.ts';
import type { Origin } from '../store/mutation.ts';
import type { JobOptions } from './job-options.ts';

/** The result of a recovery attempt. */
export interface Recovery {
  readonly outcome: StoreOutcome;
  readonly unreachable: readonly NodeAddress[];
}

const QUERY_TIMEOUT_MS = 10_000;
/** Limits how long unreachable proxies can delay startup. */
const STARTUP_QUERY_TIMEOUT_MS = 1500;
const RETRY_MS = 5000;

/**
 * Recovers a broker with stale metadata from its proxies. While there are conflicts, most mutations are rejected,
 * because each one raises the epoch and the proxies would eventually accept the stale roles.
 */
export class RoleRecovery {
  readonly #options: JobOptions;
  #differences: readonly string[] | null = null;
  #cancelRetry: CancelTimer | null = null;
  #isStopped = false;

  constructor(options: JobOptions) {
    this.#options = options;
  }

  /** The conflicts between the broker's state and the proxies, or `null` if none are known. */
  get differences(): readonly string[] | null {
    return this.#differences;
  }

  /** Returns the error that blocks a mutation right now, or `null` if it may proceed. */
  findBlocker(command: StoreCommand): BrokerError | null {
    if (this.#differences === null || isAllowedWhileBehind(command)) return null;
    const message =
      'the proxies have newer metadata than this broker; changes are rejected until it has recovered ' +
      `(PUT /api/v3/epoch/recovery): ${this.#differences.join('; ')}`;
    return new BrokerError('ROLES_DIFFER', message);
  }

  /** Checks whether the loaded state is stale, and recovers if it is. */
  async start(isRestored = false): Promise<void> {
    const { runner } = this.#options;
    const reports = await this.#fetchRoles(runner.state.proxies.keys(), STARTUP_QUERY_TIMEOUT_MS);
    // A proxy flagged for recovery may be unreachable right now, so its flag alone triggers a recovery.
    const needsRecovery = [...runner.state.proxies.values()].some((proxy) => proxy.needsRecovery);
    if (needsRecovery || reports.some((each) => isAhead(runner.state, each)))
      await this.#tryRecover();
    else if (isRestored) await this.afterRestore();
  }

  /**
   * Checks whether a new proxy belongs to a cluster that this broker has lost. If so, the caller must flag the
   * proxy: every registration raises the epoch, so epochs would no longer reveal the loss after a broker restart.
   * Also returns the cluster that it still serves as a spare, because it was removed or the broker has lost it.
   */
  async beforeRegistration(
    proxy: NodeAddress,
  ): Promise<Partial<Pick<StoredProxy, 'needsRecovery' | 'assignedTo'>>> {
    const { runner } = this.#options;
    if (runner.state.proxies.has(proxy)) return {};
    const [report] = await this.#fetchRoles([proxy], QUERY_TIMEOUT_MS);
    const cluster = report?.metadata?.cluster ?? null;
    if (
      report === undefined ||
      cluster === null ||
      !isAhead(runner.state, { ...report, isNew: true })
    )
      return { assignedTo: report?.metadata?.assignedTo };
    this.#blockMutations([`${proxy} is in cluster ${cluster}`]);
    return { needsRecovery: true };
  }

  /** Retries the recovery, since the new proxy may have been the last one missing. */
  async afterRegistration(proxy: NodeAddress): Promise<void> {
    if (this.#needsRecovery(proxy)) await this.#tryRecover();
  }

  /**
   * Raises the epochs of a restored state, so that masters learn that their replicas no longer count as in sync. Users
   * need a recovery too, because the proxies may have newer ones.
   */
  async afterRestore(): Promise<void> {
    const { state } = this.#options.runner;
    const hasUsers = [...state.clusters.values()].some(({ users }) => users !== undefined);
    if (hasUsers || countShards(state.clusters.values())['out-of-sync'] > 0)
      await this.#tryRecover();
  }

  /** Adopts the roles reported by the proxies and raises all epochs above theirs. */
  async recover(isForced: boolean, origin: Origin | null): Promise<Recovery> {
    const { runner } = this.#options;
    const reports = await this.#fetchRoles(runner.state.proxies.keys(), QUERY_TIMEOUT_MS);
    if (runner.state.tokens.size > 0 && reports.some((each) => isAhead(runner.state, each))) {
      this.#warnAboutTokens();
    }
    const isUndecided = !isForced && isInconclusive(runner.state, reports);
    const { outcome } = await runner.run({ kind: 'adopt-roles', reports, isForced }, origin);
    const unreachable = reports
      .filter(({ metadata }) => metadata === null)
      .map(({ proxy }) => proxy);
    // The proxies with newer metadata or lost clusters may be among the unreachable ones.
    const wasBehind = this.#differences !== null || reports.some(({ isNew }) => isNew);
    if (!outcome.ok) {
      if (outcome.code === 'ROLES_DIFFER')
        this.#blockMutations(outcome.differences ?? [outcome.message]);
    } else if (isUndecided && wasBehind) {
      this.#blockMutations(this.#differences ?? [`no response from ${unreachable.join(', ')}`]);
    } else this.#unblockMutations();
    return { outcome, unreachable };
  }

  // Proxies know nothing about tokens, so a revocation that was lost with the newer state cannot be recovered.
  #warnAboutTokens(): void {
    const { runner, logger } = this.#options;
    if (this.#differences !== null) return;
    const tokenNames = [...runner.state.tokens.keys()];
    logger.warn({ tokenNames }, 'the metadata is outdated, so revoked tokens may be valid again');
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRetry?.();
  }

  async #tryRecover(): Promise<void> {
    try {
      await this.recover(false, null);
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      this.#blockMutations([error.message]);
    }
  }

  #blockMutations(differences: readonly string[]): void {
    if (this.#isStopped) return;
    const { logger, clock } = this.#options;
    if (differences.join() !== this.#differences?.join()) {
      logger.error({ differences }, 'the proxies have newer metadata than this broker');
    }
    this.#differences = differences;
    this.#cancelRetry?.();
    // Unreachable proxies may have returned by then.
    this.#cancelRetry = clock.after(RETRY_MS, () => void this.#tryRecover());
  }

  #unblockMutations(): void {
    this.#differences = null;
    this.#cancelRetry?.();
    this.#cancelRetry = null;
  }

  async #fetchRoles(
    proxies: Iterable<NodeAddress>,
    timeoutMs: number,
  ): Promise<readonly RoleReport[]> {
    const { fetchRoles } = this.#options.proxyGateway;
    const reports = await collectRoleReports(proxies, fetchRoles, timeoutMs);
    return reports.map((each) => ({ ...each, isNew: this.#needsRecovery(each.proxy) }));
  }

  #needsRecovery(proxy: NodeAddress): boolean {
    return this.#options.runner.state.proxies.get(proxy)?.needsRecovery ?? false;
  }
}
