import type { StoredProxy } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';
import { apply } from '../core/operations/apply.ts';
import { listReturns } from '../core/operations/drain-ops.ts';
import { isSpare } from '../core/placement/allocate.ts';
import type { ServerProfiles } from '../core/state/proxy-status.ts';
import type { ApplyContext, StoreCommand, StoreStep } from '../core/state/command.ts';
import { isDown } from '../core/state/failure-reports.ts';
import type { StoreState } from '../core/state/model.ts';
import { findMember, hostsMaster, listPeerProxies } from '../core/state/shard.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';

/** How long a survey is used. It only has to last until its command is applied. */
const VALID_MS = 10_000;
/** A spare reports its servers shortly after a coordinator has sent it its first metadata. */
const RETRY_MS = 500;
const PLACEMENTS: ReadonlySet<string> = new Set([
  'cluster-balanced',
  'cluster-created',
  'nodes-added',
  'proxy-replaced',
]);

interface SurveyOptions {
  readonly clock: Clock;
  readonly proxyGateway: Pick<ProxyGateway, 'fetchServers'>;
}

/** Fetches the spares' versions and memory before a mutation that would choose among them, and the members' before a balance. */
export class SpareSurvey {
  readonly #options: SurveyOptions;
  readonly #retry: () => Promise<unknown>;
  #last = { at: -Infinity, profiles: {} as ServerProfiles };
  #cancelRetry: (() => void) | null = () => undefined;

  /** `retry` runs a mutation, so that pending replacements are tried again. */
  constructor(options: SurveyOptions, retry: () => Promise<unknown>) {
    this.#options = options;
    this.#retry = retry;
  }

  /** See `ApplyContext.servers`. */
  get profiles(): ServerProfiles {
    const { at, profiles } = this.#last;
    return this.#options.clock.monotonicMs() - at < VALID_MS ? profiles : {};
  }

  /** Updates `profiles` if the command needs them. Returns `null` at once if it does not. */
  prepare(state: StoreState, command: StoreCommand, context: ApplyContext): Promise<void> | null {
    // Clients may be waiting for these. Coordinators repeat the failover of a proxy until it has been replaced.
    if (command.kind === 'sync-shards' || command.kind === 'report-failure') return null;
    if (!('name' in command) && command.kind !== 'failover' && state.failedProxies.size === 0)
      return null;
    const step = apply(state, anticipate(state, command, context), {
      ...context,
      servers: undefined,
    });
    if (!step.events.some(({ kind }) => PLACEMENTS.has(kind))) return null;
    const balanced = command.kind === 'balance' ? state.clusters.get(command.name) : undefined;
    const returns = balanced === undefined ? [] : listReturns(state, balanced);
    const proxies = new Set<NodeAddress>(
      returns.flatMap(({ shard, replica }) => [shard.masterProxy, replica.proxy]),
    );
    for (const proxy of step.state.proxies.values()) {
      const { proxyAddress: address, cluster } = proxy;
      const hasJoined = cluster !== null && cluster !== state.proxies.get(address)?.cluster;
      if (hasJoined || isSpare(step.state, proxy)) proxies.add(address);
      // A spare that does not fit one member is offered to the next.
      const member =
        hasJoined || step.state.failedProxies.has(address) ? findMember(step.state, address) : null;
      for (const peer of member === null ? [] : listPeerProxies(member)) {
        if (!isDown(step.state, peer, context)) proxies.add(peer);
      }
    }
    return this.#fetch(
      [...proxies].flatMap((address) => step.state.proxies.get(address) ?? []),
      step,
    );
  }

  stop(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = null;
  }

  async #fetch(proxies: readonly StoredProxy[], { events }: StoreStep): Promise<void> {
    const { clock, proxyGateway } = this.#options;
    const results = await mapInBatches(proxies, (proxy) =>
      proxyGateway.fetchServers(proxy.proxyAddress, proxy.nodeAddresses),
    );
    const profiles: Record<string, ServerProfiles[string]> = {};
    for (const [index, { proxyAddress }] of proxies.entries()) {
      const servers = results[index];
      if (servers) profiles[proxyAddress] = servers;
    }
    this.#last = { at: clock.monotonicMs(), profiles };
    const isReplacement = events.some(({ kind }) => kind === 'proxy-replaced');
    if (!isReplacement || !results.includes(null) || this.#cancelRetry === null) return;
    this.#cancelRetry();
    // If the mutation fails, the next one tries again.
    this.#cancelRetry = clock.after(RETRY_MS, () => void this.#retry().catch(() => undefined));
  }
}

/**
 * A mutation ahead in the queue may finish the promotion that still prevents a replacement. Nobody repeats the failover
 * of a running proxy, and no client waits for one without masters, so it is surveyed as if nothing prevented it.
 */
function anticipate(state: StoreState, command: StoreCommand, context: ApplyContext): StoreCommand {
  if (command.kind !== 'failover' || isDown(state, command.address, context)) return command;
  const member = findMember(state, command.address);
  return member === null || hostsMaster(member) ? command : { ...command, isForced: true };
}
