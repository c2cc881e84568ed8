// A proxy that runs but accepts no clients, according to the link reports of most coordinators. Its masters are alive,
// so they move by a planned switchover, which loses nothing, or not at all. Its replicas stay.
//
//   -- blamed --> failing <--> recovering -- usable for a while --> over -- ten minutes --> forgotten
//
// No master moves if the clients' load may be the cause and has hit another proxy of the cluster too. The clients would
// follow their masters, and overload the next proxy.

import type { ClientOutage, StoredProxy } from '@undermoon/broker-api';
import {
  type BrokenLink,
  type LinkReport,
  nextEpoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { canSwitchOver, listPromotions, promote, type Promotion } from '../placement/promotion.ts';
import { isUnusable } from '../state/client-outage.ts';
import {
  done,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpGlobal } from '../state/epoch.ts';
import { isDown } from '../state/failure-reports.ts';
import { withKey, type StoreState } from '../state/model.ts';
import { findBackendStatus, type ProxyStatus } from '../state/proxy-status.ts';
import { isTracked } from '../state/shard-record.ts';
import { findMember, listMasterShards } from '../state/shard.ts';
import { listProxiesToCheckForDrain } from './drain-ops.ts';
import { storeRoleChange } from './migration-ops.ts';
import { toPromotionEvent } from './promotion-ops.ts';

/** What the coordinators say about the client ports of one proxy. */
interface Finding {
  /** The broken link that one coordinator reports, if a quorum blames the proxy. */
  readonly blamed: BrokenLink | null;
  /** True if a quorum cannot use this proxy, but can use another. */
  readonly isBroken: boolean;
}

/** How long a proxy must be usable again. Its masters return later still, as after any failure. */
const RECOVERY_SECONDS = 10;
const MEMORY_SECONDS = 600;

/** Returns the proxies whose status must be fetched for `reviewClientPorts`. */
export function listProxiesToCheckForClientPorts(
  state: StoreState,
  reports: readonly LinkReport[],
  context: ApplyContext,
): NodeAddress[] {
  const findings = collectFindings(state, reports, context);
  const blamed = [...state.proxies.values()].filter(
    ({ proxyAddress, clientOutage }) =>
      findings.get(proxyAddress)?.blamed &&
      !(clientOutage?.keepsMasters && clientOutage.phase !== 'over'),
  );
  return [
    ...new Set(blamed.flatMap((each) => listProxiesToCheckForDrain(state, each.proxyAddress))),
  ];
}

/** Records which proxies accept no clients, and moves their masters. `reports` has one entry for each active coordinator. */
export function reviewClientPorts(
  state: StoreState,
  { reports, statuses }: StoreCommands['review-client-ports'],
  context: ApplyContext,
): StoreStep {
  if (reports.length === 0) return done(state, []);
  const findings = collectFindings(state, reports, context);
  const events: StoreEvent[] = [];
  let next = state;
  for (const proxy of state.proxies.values()) {
    const { proxyAddress: address, clientOutage: before, ...fields } = proxy;
    const outage = advance(next, proxy, findings.get(address), context.nowSeconds);
    if (outage === before) continue;
    const changed = { proxyAddress: address, ...fields, ...(outage && { clientOutage: outage }) };
    next = { ...next, proxies: withKey(next.proxies, address, changed) };
    if (outage === undefined || isUnusable(changed) === isUnusable(proxy)) continue;
    events.push(
      isUnusable(changed)
        ? { kind: 'proxy-unusable', address, outage }
        : { kind: 'proxy-usable', address },
    );
  }
  if (next !== state) next = bumpGlobal(next);
  const isUsable = (address: NodeAddress): boolean =>
    canReceiveMasters(next, address, context) &&
    reports.filter((report) => findClientLink(report, address)).length * 2 < reports.length;
  for (const { proxyAddress: address, clientOutage } of next.proxies.values()) {
    if (!findings.get(address)?.blamed || clientOutage?.keepsMasters !== false) continue;
    const step = evacuate(next, address, statuses, isUsable);
    next = step.state;
    events.push(...step.events);
  }
  return done(next, events);
}

function collectFindings(
  state: StoreState,
  reports: readonly LinkReport[],
  context: ApplyContext,
): ReadonlyMap<string, Finding> {
  // Require at least a majority. Otherwise two coordinators could each blame the proxy that the other can use.
  const quorum = Math.max(context.failureQuorum, Math.floor(reports.length / 2) + 1);
  const links = reports.flatMap((report) => {
    const own = [...groupBy(report.links.filter(isClientLink), ({ name }) => name)];
    const broken = new Set(own.map(([name]) => name));
    const canUseAny =
      broken.size > 0 &&
      [...state.proxies.keys()].some((each) => !broken.has(each) && !isDown(state, each, context));
    return canUseAny ? own.flatMap(([, same]) => same.slice(0, 1)) : [];
  });
  return new Map(
    [...groupBy(links, ({ name }) => name)].map(([name, broken]) => {
      const votes = broken.filter(({ isBlamed }) => isBlamed);
      const blamed = votes.length >= quorum ? (votes[0] ?? null) : null;
      return [name, { blamed, isBroken: broken.length >= quorum }];
    }),
  );
}

function advance(
  state: StoreState,
  proxy: StoredProxy,
  { blamed, isBroken }: Finding = { blamed: null, isBroken: false },
  now: number,
): ClientOutage | undefined {
  const { clientOutage: outage } = proxy;
  if (outage === undefined || outage.phase === 'over') {
    if (blamed !== null) return begin(state, proxy, blamed, now);
    return outage && getAge(outage, now) < MEMORY_SECONDS ? outage : undefined;
  }
  // The outage continues while the proxy is down, because nothing checks its client ports then.
  if (isBroken || isReportedDown(state, proxy.proxyAddress)) {
    const isSame =
      outage.phase === 'failing' && (blamed === null || getCause(blamed) === outage.cause);
    return isSame
      ? outage
      : { ...outage, ...(blamed && describe(blamed)), phase: 'failing', since: now };
  }
  if (outage.phase === 'failing') return { ...outage, phase: 'recovering', since: now };
  return getAge(outage, now) < RECOVERY_SECONDS ? outage : { ...outage, phase: 'over', since: now };
}

function begin(state: StoreState, proxy: StoredProxy, link: BrokenLink, now: number): ClientOutage {
  const hasSpread = [...state.proxies.values()].some(
    ({ proxyAddress, cluster, clientOutage }) =>
      proxyAddress !== proxy.proxyAddress &&
      cluster === proxy.cluster &&
      (clientOutage?.cause ?? 'network') !== 'network',
  );
  return {
    phase: 'failing',
    since: now,
    ...describe(link),
    keepsMasters: hasSpread && getCause(link) !== 'network',
  };
}

function describe(link: BrokenLink): Pick<ClientOutage, 'port' | 'address' | 'error' | 'cause'> {
  const port = link.port === 'cluster' ? 'cluster' : 'standalone';
  return { port, address: link.address, error: link.error.message, cause: getCause(link) };
}

function getCause({ error: { kind } }: BrokenLink): ClientOutage['cause'] {
  if (kind === 'files') return 'files';
  return kind === 'rejected' ? 'load' : 'network';
}

function evacuate(
  state: StoreState,
  address: NodeAddress,
  statuses: readonly ProxyStatus[],
  isUsable: (proxy: NodeAddress) => boolean,
): StoreStep {
  const member = findMember(state, address);
  if (member === null) return done(state, []);
  // Without leases, a switchover can lose writes.
  const isSafe = ({ shard, replica }: Promotion): boolean =>
    isTracked(shard) &&
    findBackendStatus(statuses, replica.proxy, replica.address)?.isManaged === true &&
    canSwitchOver({ shard, replica }, statuses);
  const promotions = listMasterShards(member).flatMap(
    (shard) =>
      listPromotions(shard).find((each) => isUsable(each.replica.proxy) && isSafe(each)) ?? [],
  );
  if (promotions.length === 0) return done(state, []);
  const { cluster } = member;
  const changed = promote(cluster, promotions, statuses, nextEpoch(state.globalEpoch));
  return done(storeRoleChange(state, cluster, changed), [
    ...promotions.map((each) => toPromotionEvent(cluster, each)),
    { kind: 'proxy-evacuated', address, shards: promotions.map(({ shard }) => shard.id) },
  ]);
}

/**
 * Clients are failing, so unlike `canHostMasters`, this does not wait out the report of a minority, which
 * stays for a minute if its coordinator has died or was cut off.
 */
function canReceiveMasters(
  state: StoreState,
  address: NodeAddress,
  context: ApplyContext,
): boolean {
  const proxy = state.proxies.get(address);
  return proxy?.isDrained === false && !isUnusable(proxy) && !isDown(state, address, context);
}

function isReportedDown(state: StoreState, address: NodeAddress): boolean {
  return state.failedProxies.has(address) || state.failures.has(address);
}

function findClientLink({ links }: LinkReport, proxy: NodeAddress): BrokenLink | undefined {
  return links.find((link) => isClientLink(link) && link.name === proxy);
}

function isClientLink({ port }: BrokenLink): boolean {
  return port === 'cluster' || port === 'standalone';
}

// Returns the seconds since the phase began. That time can be in the future if a broker with another clock stored it.
function getAge({ since }: ClientOutage, now: number): number {
  return Math.abs(now - since);
}
