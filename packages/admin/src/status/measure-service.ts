import { setTimeout as delay } from 'node:timers/promises';

import { sleep, throwIfAborted } from '../abort.ts';
import type { Context } from '../context.ts';
import type { NodeAccess } from '../node-probe.ts';
import { findClientFailures } from './client-traffic.ts';
import { takeFullSnapshot, takeSnapshot } from './inspector.ts';
import { fetchBrokerView, probeDue } from './probe-ports.ts';
import { getProblemKind } from './problem-codes.ts';
import { findProblems } from './problems.ts';
import { CONFIRM_MS, LOCAL_VANTAGE, ServiceTracker } from './service-tracker.ts';
import { isRunning, type Service } from './service.ts';
import type { Snapshot } from './snapshot.ts';
import type { SurveyedProxy } from './survey-proxies.ts';

/** Longer than a proxy caches the result of a probe. */
const RETRY_MS = 750;
/** Failures that keep changing must not delay the result forever. */
const ROUNDS_MAX = 8;

/**
 * Takes a snapshot with its `service`. While something fails, it looks again for up to about three seconds, so that
 * the short wait of a switchover is not reported.
 */
export async function measureService({ broker, access, signal }: Context): Promise<Snapshot> {
  const tracker = new ServiceTracker(LOCAL_VANTAGE);
  let [snapshot] = await Promise.all([
    takeFullSnapshot(broker, access),
    fetchBrokerView(tracker, broker),
  ]);
  const { deployment } = snapshot;
  let route = access;
  if (snapshot.proxies.length > 0 && !snapshot.proxies.some(isRunning)) {
    // This machine may reach only the broker, which then relays.
    const servers = { ...access.servers, credentials: null };
    route = {
      ...access,
      servers,
      proxies: { ...access.proxies, credentials: null, isRemote: true },
    };
    snapshot = await takeSnapshot(broker, route);
  }
  const startedAt = Date.now();
  tracker.evaluate(snapshot.proxies, startedAt);
  for (let round = 1; ; round++) {
    await probeDue(tracker, 60_000, access.proxies);
    const service = tracker.evaluate(snapshot.proxies, Date.now(), findClientFailures);
    // A machine that cannot reach the cluster ports cannot judge the replica ports either.
    const proxies = snapshot.proxies.map((proxy) =>
      tracker.isBlind ? { ...proxy, isReplicaAddressUp: null } : proxy,
    );
    const measured = { ...snapshot, proxies, deployment, service };
    const mayPass = Date.now() - startedAt < CONFIRM_MS && isChangingRoles(measured);
    const mayBeOver = round === 1 && mayBeCached(service);
    if (round === ROUNDS_MAX || !(tracker.isPending || mayPass || mayBeOver)) return measured;
    await sleep(RETRY_MS, signal);
    throwIfAborted(signal);
    [snapshot] = await Promise.all([takeSnapshot(broker, route), fetchBrokerView(tracker, broker)]);
  }
}

/**
 * Like `measureService`, from what the proxies say. A shard is named only if one of its proxies has replied.
 * @param areSlotsDown The proxies already report an outage, so there is no need to wait for confirmation.
 */
export async function measureWithoutBroker(
  proxies: readonly SurveyedProxy[],
  access: NodeAccess,
  areSlotsDown: boolean,
): Promise<Service> {
  const tracker = new ServiceTracker(LOCAL_VANTAGE, areSlotsDown);
  const members = proxies.map((proxy) => ({ ...proxy, report: proxy }));
  tracker.evaluate(members, Date.now());
  for (let round = 1; ; round++) {
    await probeDue(tracker, 60_000, access);
    const service = tracker.evaluate(members, Date.now());
    if (round === ROUNDS_MAX || !tracker.isPending) return service;
    await delay(RETRY_MS);
  }
}

/** A proxy may repeat the result of the broker's last probe, which would seem to confirm an outage that has ended. */
function mayBeCached({ clusters }: Service): boolean {
  return clusters.some(({ failures }) => failures.some(({ isPortDown }) => !isPortDown));
}

function isChangingRoles(snapshot: Snapshot): boolean {
  const critical = findProblems(snapshot).filter(({ severity }) => severity === 'critical');
  return (
    critical.length > 0 && critical.every(({ code }) => getProblemKind(code).occursInRoleChange)
  );
}
