import type { StoredProxy } from '@undermoon/broker-api';
import { isOccupied, type NodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';
import { apply } from '../core/operations/apply.ts';
import { listReturns } from '../core/operations/drain-ops.ts';
import { listPlacedServers } from '../core/placement/occupied-servers.ts';
import { isSpare, waitsForReplicas } from '../core/placement/proxy-pool.ts';
import type { ServerProfiles } from '../core/state/proxy-status.ts';
import type { ApplyContext, StoreCommand, StoreStep } from '../core/state/command.ts';
import { isDown } from '../core/state/failure-reports.ts';
import type { StoreState } from '../core/state/model.ts';
import { findMember, hostsMaster, listPeerProxies } from '../core/state/shard.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import { findLostMaster, identifyServers, listDuplicates } from './duplicate-servers.ts';

/** How long a survey is used. It only has to last until its command is applied. */
const VALID_MS = 10_000;
/**
 * The delay before a replacement is retried with a spare that has not reported yet. It does so soon after its first
 * metadata.
 */
const RETRY_MS = 500;
const PLACEMENTS: ReadonlySet<string> = new Set([
  'cluster-balanced',
  'cluster-created',
  'nodes-added',
  'proxy-replaced',
  'cluster-converted',
  'shape-requested',
  'shape-replanned',
  'server-added',
]);

type Survey = Required<
  Pick<ApplyContext, 'servers' | 'legacyProxies' | 'impairedServers' | 'occupiedServers'>
>;

const NO_SURVEY: Survey = {
  servers: {},
  legacyProxies: [],
  impairedServers: [],
  occupiedServers: [],
};

interface SurveyOptions {
  readonly clock: Clock;
  readonly proxyGateway: Pick<
    ProxyGateway,
    'fetchServers' | 'fetchExistingData' | 'fetchRunIds' | 'checkAcks'
  >;
  readonly listImpairedServers?: () => readonly NodeAddress[];
}

/** Fetches the spares' versions, memory and data before a mutation that would choose among them, and the members' before a balance. */
export class SpareSurvey {
  readonly #options: SurveyOptions;
  readonly #retry: () => Promise<unknown>;
  #last = { at: -Infinity, survey: NO_SURVEY };
  #cancelRetry: (() => void) | null = () => undefined;

  /** `retry` runs a mutation, so that pending replacements are tried again. */
  constructor(options: SurveyOptions, retry: () => Promise<unknown>) {
    this.#options = options;
    this.#retry = retry;
  }

  /** The part of the `ApplyContext` that the proxies have reported. */
  get result(): Survey {
    const { at, survey } = this.#last;
    return this.#options.clock.monotonicMs() - at < VALID_MS ? survey : NO_SURVEY;
  }

  /** Updates `result` if the command needs them. Returns `null` at once if it does not. */
  prepare(state: StoreState, command: StoreCommand, context: ApplyContext): Promise<void> | null {
    // Never delay these commands, because clients may be waiting for them. Coordinators repeat the failover of a proxy
    // until it has been replaced, so a later command does the survey.
    if (command.kind === 'sync-shards' || command.kind === 'report-failure') return null;
    const mayPlace = 'name' in command || command.kind === 'failover' || command.kind === 'drain';
    if (!mayPlace && state.failedProxies.size === 0) return null;
    const step = apply(state, anticipate(state, command, context), {
      ...context,
      servers: undefined,
      legacyProxies: [],
    });
    const isForced = command.kind === 'failover' && command.isForced;
    const placements = step.events.filter(
      (event) =>
        PLACEMENTS.has(event.kind) ||
        (isForced && 'master' in event && step.state.clusters.get(event.name)?.layout === 'shards'),
    );
    const known = listWitnesses(state, command);
    const hasNewWitness = listWitnesses(step.state, command).some((each) => !known.includes(each));
    if (placements.length === 0 && !hasNewWitness) return null;
    const balanced = command.kind === 'balance' ? state.clusters.get(command.name) : undefined;
    const returns = balanced === undefined ? [] : listReturns(state, balanced);
    const proxies = new Set<NodeAddress>(
      returns.flatMap(({ shard, replica }) => [shard.masterProxy, replica.proxy]),
    );
    // Any member of such a cluster may have a free server, or the master that one would replicate.
    const names = placements.flatMap((event) => ('name' in event ? event.name : []));
    for (const name of new Set(command.kind === 'reconcile' ? [command.name, ...names] : names)) {
      const cluster = step.state.clusters.get(name);
      for (const proxy of cluster?.layout === 'shards' ? cluster.proxies : []) {
        if (!step.state.failedProxies.has(proxy)) proxies.add(proxy);
      }
    }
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
      state,
      [...proxies].flatMap((address) => step.state.proxies.get(address) ?? []),
      step,
    );
  }

  stop(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = null;
  }

  async #fetchProfiles(
    { proxyAddress, nodeAddresses }: StoredProxy,
    needsAckCheck: (server: NodeAddress) => boolean,
  ): ReturnType<ProxyGateway['fetchServers']> {
    const { fetchServers, checkAcks } = this.#options.proxyGateway;
    const checked = nodeAddresses.filter(needsAckCheck);
    // Each request costs a connection, so one answer stands for all free servers of the proxy.
    const [profiles, asyncOnlyReason] = await Promise.all([
      fetchServers(proxyAddress, nodeAddresses),
      checked.length === 0 ? null : checkAcks(proxyAddress, checked),
    ]);
    if (profiles === null || profiles === 'legacy' || asyncOnlyReason === null) return profiles;
    const isChecked = nodeAddresses.map(needsAckCheck);
    return profiles.map((each, index) =>
      each && isChecked[index] ? { ...each, asyncOnlyReason } : each,
    );
  }

  async #fetch(
    state: StoreState,
    proxies: readonly StoredProxy[],
    { events, state: next }: StoreStep,
  ): Promise<void> {
    const { clock, proxyGateway } = this.#options;
    const placed = new Set([...state.clusters.values()].flatMap(listPlacedServers));
    const needsAcks = [...state.clusters.values()].some(waitsForReplicas);
    const [results, found, identities] = await Promise.all([
      mapInBatches(proxies, (proxy) =>
        this.#fetchProfiles(proxy, (server) => needsAcks && !placed.has(server)),
      ),
      mapInBatches(proxies, ({ proxyAddress, nodeAddresses }) => {
        const free = nodeAddresses.filter((server) => !placed.has(server));
        return proxyGateway.fetchExistingData(proxyAddress, free);
      }),
      identifyServers(proxyGateway, proxies),
    ]);
    const occupiedServers = found
      .flatMap((list) => list ?? [])
      .flatMap((data) => {
        if (isOccupied(data, state.clusters)) return data;
        const alias = findLostMaster(next, data);
        return alias ? { ...data, alias } : [];
      })
      .concat(listDuplicates(state, identities).filter(({ server }) => !placed.has(server)));
    const profiles: Record<string, ServerProfiles[string]> = {};
    const legacyProxies: NodeAddress[] = [];
    for (const [index, { proxyAddress }] of proxies.entries()) {
      const servers = results[index];
      if (servers === 'legacy') legacyProxies.push(proxyAddress);
      if (servers) profiles[proxyAddress] = servers === 'legacy' ? [] : servers;
    }
    const impairedServers = this.#options.listImpairedServers?.() ?? [];
    const survey = { servers: profiles, legacyProxies, impairedServers, occupiedServers };
    this.#last = { at: clock.monotonicMs(), survey };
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

function listWitnesses(state: StoreState, command: StoreCommand): NodeAddress[] {
  const cluster = command.kind === 'reconcile' ? state.clusters.get(command.name) : undefined;
  return cluster?.shards.flatMap(({ sync }) => sync.witness?.node ?? []) ?? [];
}
