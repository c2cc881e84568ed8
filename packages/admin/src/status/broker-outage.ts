import { setTimeout as sleep } from 'node:timers/promises';

import {
  BrokerClientError,
  createBrokerClient,
  type BrokerClient,
  type ReportedProblem,
} from '@undermoon/broker-api/client';
import { isBrokerUnavailable } from '@undermoon/broker-api/internal';
import { withDeadline } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import {
  checkOptionNames,
  checkPositiveInteger,
  parseBrokerUrls,
  toAddress,
  type AdminOptions,
} from '../context.ts';
import { createClusterAccess } from '../cluster-access.ts';
import { describeUnreachableBroker } from './judge/control-plane.ts';
import { findDownSlots } from './judge/down-slots.ts';
import { getInstructions } from './describe/installation.ts';
import type { NodeAccess } from '../node-probe.ts';
import { probeMembers } from './collect/probe-ports.ts';
import { LOCAL_VANTAGE, RETRIES, ServiceTracker } from './judge/service-tracker.ts';
import type { Service } from './judge/service.ts';
import { findServiceProblems } from './judge/service-problems.ts';
import type { ProblemCode } from './problem-codes.ts';
import { surveyProxies, type SurveyedProxy } from './collect/survey-proxies.ts';
import { addFixes } from './problem.ts';

/** The proxies are queried after this long, while the brokers may still respond. */
const HEAD_START_MS = 300;

/** Options of `findBrokerOutage`. */
export interface BrokerOutageOptions extends Pick<AdminOptions, 'token' | 'credentials' | 'tls'> {
  /** The URLs of all brokers, separated by commas. */
  readonly broker: string;
  /** The `host:port` of proxies to query. The other members of their clusters are discovered. Default: none. */
  readonly seeds?: readonly string[] | undefined;
  /** A request has just found the brokers unavailable, so they are not probed again. Default: false. */
  readonly hasFailed?: boolean | undefined;
  /** A broker counts as unavailable after this long, provided that there is something else to report. Default: 2000. */
  readonly timeoutMs?: number | undefined;
  /** The brokers' `installation` setting, which decides the commands in fixes. Default: set up by hand. */
  readonly installation?: string | undefined;
}

/** What is known while no broker is available. */
export interface BrokerOutage {
  /** What is wrong with the broker, as the predicate of a sentence. */
  readonly reason:
    | 'is unavailable'
    | 'cannot access its storage'
    | 'is overloaded or cannot access its storage';
  /** False if neither a broker nor a proxy has reported, so that the state of the clusters is unknown. */
  readonly hasReports: boolean;
  /** Includes those of a broker that has lost only its storage, whose codes may be those of another version. */
  readonly problems: readonly ReportedProblem[];
  readonly proxies: readonly SurveyedProxy[];
}

/**
 * Checks whether all brokers are unavailable, and if so, reports what the proxies and any broker without its storage know.
 * @returns `null` if `getStatus` should be called instead: a broker responds, or there is nothing else to report. With
 * `hasFailed`, it is never `null`.
 * @throws AdminError INVALID_OPTION or INVALID_ARGUMENT
 */
export async function findBrokerOutage(options: BrokerOutageOptions): Promise<BrokerOutage | null> {
  checkOptionNames(options, [
    'broker',
    'token',
    'credentials',
    'installation',
    'tls',
    'seeds',
    'hasFailed',
    'timeoutMs',
  ]);
  const { token = null, credentials, tls, hasFailed = false, timeoutMs = 2000 } = options;
  checkPositiveInteger('timeoutMs', timeoutMs);
  const seeds = (options.seeds ?? []).map((seed) => toAddress(seed, 'seeds'));
  const login = { token, tls: createClusterAccess(options).tls, timeoutMs };
  const urls = parseBrokerUrls(options.broker);
  const brokers = urls.map((url) => createBrokerClient({ ...login, brokers: [url] }));
  try {
    const probe = hasFailed ? Promise.resolve(false) : isAnyAvailable(brokers);
    if (await withDeadline(systemClock, HEAD_START_MS, probe, () => false)) return null;
    // A broker without its storage still polls the proxies, and has the password for them.
    const replies = brokers.map(async (broker) => (await broker.call('problems', {})).problems);
    const fetching = Promise.all([
      Promise.any(replies).catch(() => null),
      seeds.length === 0 ? [] : surveyProxies({ seeds, credentials, tls }),
    ]);
    const isAvailable = isOutageConfirmed(replies).then((isConfirmed) => !isConfirmed && probe);
    if (await Promise.race([probe, isAvailable])) return null;
    const [relayed, proxies] = await fetching;
    // A broker that reports no trouble with its storage may only have been slow.
    const mayBeSlow = !hasFailed && relayed !== null && !lacksStorage(relayed);
    if (mayBeSlow && (await isAnyAvailable(brokers))) return null;
    const outage = describeOutage(relayed, proxies, options.installation);
    // A broker that still runs has probed the ports itself.
    if (relayed === null && outage.hasReports) {
      const access = createClusterAccess(options).proxies;
      const areSlotsDown = outage.problems.some(({ code }) => code === 'SLOTS_DOWN');
      const service = await probeSurveyed(proxies, access, areSlotsDown);
      const how = getInstructions(options);
      const causes = [describeUnreachableBroker(`it ${outage.reason}`)];
      const problems = addFixes(findServiceProblems({ service }, causes), how);
      return { ...outage, problems: [...problems, ...outage.problems] };
    }
    return outage.hasReports || hasFailed ? outage : null;
  } finally {
    await Promise.all(brokers.map((broker) => broker.close()));
  }
}

/**
 * Probes the ports of surveyed proxies. A shard is named only if one of its proxies has replied.
 * @param areSlotsDown The proxies already report an outage, so there is no need to wait for confirmation.
 */
async function probeSurveyed(
  proxies: readonly SurveyedProxy[],
  access: NodeAccess,
  areSlotsDown: boolean,
): Promise<Service> {
  const tracker = new ServiceTracker(LOCAL_VANTAGE, areSlotsDown);
  const members = proxies.map((proxy) => ({ ...proxy, report: proxy }));
  for (let round = 1; ; round++) {
    await probeMembers(tracker, members, access);
    const service = tracker.evaluate(members, Date.now());
    if (round === RETRIES.roundsMax || !tracker.isPending) return service;
    await sleep(RETRIES.delayMs);
  }
}

function isAnyAvailable(brokers: readonly BrokerClient[]): Promise<boolean> {
  const probes = brokers.map((broker) =>
    broker.epoch().catch((error: unknown) => {
      // The regular request explains any other error.
      if (
        error instanceof BrokerClientError &&
        isBrokerUnavailable(error) &&
        error.code !== 'BROKER_TLS_FAILED'
      )
        throw error;
    }),
  );
  return Promise.any(probes).then(
    () => true,
    () => false,
  );
}

function lacksStorage(problems: readonly ReportedProblem[] | null): boolean {
  return (
    problems?.some(({ code }) => code === ('BROKER_UNREACHABLE' satisfies ProblemCode)) ?? false
  );
}

/** Resolves to true if a broker says that it lacks its storage, and every other one says so too or is down. */
async function isOutageConfirmed(
  replies: readonly Promise<readonly ReportedProblem[] | null>[],
): Promise<boolean> {
  const results = await Promise.allSettled(replies);
  const lists = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  return lists.length > 0 && lists.every(lacksStorage);
}

function describeOutage(
  relayed: readonly ReportedProblem[] | null,
  proxies: readonly SurveyedProxy[],
  installation: string | undefined,
): BrokerOutage {
  const cause = lacksStorage(relayed)
    ? 'cannot access its storage'
    : 'is overloaded or cannot access its storage';
  const reason = relayed === null ? 'is unavailable' : cause;
  // The broker's own list may be a moment older than the outage.
  const own = [...findDownSlots(proxies), describeUnreachableBroker(`it ${reason}`)].filter(
    ({ code }) => !relayed?.some((other) => other.code === code),
  );
  const hasReports = relayed !== null || proxies.some(({ epoch }) => epoch !== null);
  return {
    reason,
    hasReports,
    problems: [...addFixes(own, getInstructions({ installation })), ...(relayed ?? [])],
    proxies,
  };
}
