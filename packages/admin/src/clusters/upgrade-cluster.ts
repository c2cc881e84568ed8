import { BrokerClientError } from '@undermoon/broker-api/client';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';

import { sleep, throwIfAborted, unlessAborted } from '../abort.ts';
import {
  checkPositiveInteger,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
  type Context,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { withProbe } from '../node-probe.ts';
import { Inspector } from '../status/inspector.ts';
import { findAvailabilityProblems } from '../status/availability.ts';

/** Progress of `upgradeCluster`. A proxy stays drained from its `drained` until its `undrain` step. */
export interface UpgradeEvent {
  readonly step: 'drain' | 'drained' | 'restart' | 'sync' | 'undrain';
  readonly address: string;
  /** The position of this proxy, from 1 to `total`. */
  readonly position: number;
  readonly total: number;
}

/** Options of `upgradeCluster`. */
export interface UpgradeOptions extends ClusterOptions {
  /** Restarts the proxy at `address`, its Redis servers, or both. */
  readonly restart: (address: string) => Promise<void>;
  /** Addresses of proxies that are already upgraded. */
  readonly skip?: readonly string[] | undefined;
  /** Time limit for each wait. Default: 600,000. */
  readonly timeoutMs?: number | undefined;
  /** Called for each step of the upgrade. */
  readonly onProgress?: ((event: UpgradeEvent) => void) | undefined;
}

interface Upgrade extends Context {
  readonly cluster: ClusterName;
  readonly inspector: Inspector;
  readonly timeoutMs: number;
}

const POLL_INTERVAL_MS = 500;
/** A replica is not in sync yet, the partner was just reported, or the broker's leader is changing. */
const RETRYABLE_CODES: ReadonlySet<string> = new Set([
  'PROXY_NOT_SYNC',
  'NO_AVAILABLE_RESOURCE',
  'RETRY',
]);

/**
 * Performs a rolling restart: drains each proxy in turn, calls `restart`, waits until its replicas
 * are in sync, and gives it masters again. It stops at the first failure, which may leave that
 * proxy drained.
 * @returns The addresses of the restarted proxies.
 * @throws AdminError TIMEOUT or INTERRUPTED, or the error of `restart`
 */
export function upgradeCluster(options: UpgradeOptions): Promise<readonly string[]> {
  const own = ['cluster', 'restart', 'skip', 'timeoutMs', 'onProgress'] as const;
  return runOperation(options, own, async (context) => {
    const { restart, skip = [], timeoutMs = 600_000, onProgress } = options;
    const cluster = toClusterName(options.cluster);
    checkPositiveInteger('timeoutMs', timeoutMs);
    if (typeof restart !== 'function') throw invalidArgument('restart', 'a function', restart);
    const inspector = new Inspector(context.broker, context.access);
    const upgrade = { ...context, cluster, inspector, timeoutMs };
    try {
      await waitUntilAvailable(upgrade, null);
      const addresses = (await inspector.snapshot()).proxies
        .filter((proxy) => proxy.cluster === cluster && !skip.includes(proxy.address))
        .map(({ address }) => address);
      for (const [index, address] of addresses.entries()) {
        await upgradeProxy(upgrade, address, restart, (step) =>
          onProgress?.({ step, address, position: index + 1, total: addresses.length }),
        );
      }
      return addresses;
    } finally {
      inspector.close();
    }
  });
}

async function upgradeProxy(
  upgrade: Upgrade,
  address: NodeAddress,
  restart: UpgradeOptions['restart'],
  report: (step: UpgradeEvent['step']) => void,
): Promise<void> {
  const { broker, cluster, signal } = upgrade;
  report('drain');
  await poll(upgrade, address, () => tryRoleChange(() => broker.drainProxy(address)));
  report('drained');
  await waitUntilAvailable(upgrade, address);
  const before = await fetchRunIds(upgrade, address);
  report('restart');
  await unlessAborted(signal, `aborted while restarting ${address}`, () => restart(address));
  await poll(upgrade, address, async () => {
    const now = await fetchRunIds(upgrade, address);
    if (now.length < before.length) return 'some of its servers are unreachable';
    const isUnchanged = now.every((id) => before.includes(id));
    return isUnchanged ? 'neither the proxy nor its Redis servers were restarted' : null;
  });
  report('sync');
  await waitUntilAvailable(upgrade, address);
  report('undrain');
  await broker.undrainProxy(address);
  await poll(upgrade, address, () => tryRoleChange(() => broker.balanceCluster(cluster)));
  await waitUntilAvailable(upgrade, address);
}

/** Returns `null` on success, or the reason for a rejection that is worth retrying. */
async function tryRoleChange(change: () => Promise<void>): Promise<string | null> {
  try {
    await change();
    return null;
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    // The chunk is balanced once the partner has been upgraded too.
    if (error.code === 'VERSIONS_DIFFER') return null;
    if (RETRYABLE_CODES.has(error.code)) return error.message;
    throw error;
  }
}

function waitUntilAvailable(upgrade: Upgrade, address: NodeAddress | null): Promise<void> {
  // A master that is out of memory is tolerated: the restart may be what gives it more.
  return poll(upgrade, address, async () => {
    const [problem] = findAvailabilityProblems(await upgrade.inspector.snapshot(), upgrade.cluster);
    if (problem === undefined) return null;
    // The other fixes are for an outage, not for a planned restart.
    return problem.code === 'AUTH_REQUIRED'
      ? `${problem.message}. ${problem.fix}`
      : problem.message;
  });
}

/** Polls until `findProblem` returns `null`. */
async function poll(
  { timeoutMs, signal }: Upgrade,
  address: NodeAddress | null,
  findProblem: () => Promise<string | null>,
): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    throwIfAborted(signal);
    const problem = await findProblem();
    if (problem === null) return;
    if (performance.now() >= deadline) {
      const prefix = address === null ? '' : `${address}: `;
      throw new AdminError('TIMEOUT', `${prefix}timed out after ${timeoutMs / 1000} s: ${problem}`);
    }
    await sleep(POLL_INTERVAL_MS, signal);
  }
}

/** Returns the `run_id` of the proxy and of its Redis servers, omitting those that do not reply. */
async function fetchRunIds({ broker, access }: Upgrade, proxy: NodeAddress): Promise<string[]> {
  const nodes = (await broker.proxy(proxy))?.nodes ?? [];
  const servers = [
    { address: proxy, login: access.proxies },
    ...nodes.map(({ address }) => ({ address, login: access.servers })),
  ];
  const infos = await Promise.all(
    servers.map(({ address, login }) =>
      withProbe(address, login, (probe) => probe.queryFields('INFO', 'server')),
    ),
  );
  return infos.flatMap((fields) => fields?.get('run_id') ?? []);
}
