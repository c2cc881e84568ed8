// The broker only stores a change. It takes effect once a coordinator has sent it to the proxies.
import { BrokerClientError } from '@undermoon/broker-api/client';
import { pollBroker } from '@undermoon/broker-api/internal';

import { throwIfAborted } from '../abort.ts';
import type { Context } from '../context.ts';
import { AdminError } from '../errors.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import type { ProxyStatus, Snapshot } from '../status/snapshot.ts';

/** One missed reply proves nothing: a proxy closes its connections when it is released or reassigned. */
const ATTEMPTS_MIN = 3;

/**
 * Waits until the proxies that `select` returns have applied everything that the broker has stored so far, and have no
 * pending Redis settings. Those that are unreachable get only a few attempts, and are then listed as `pending` too.
 * @throws AdminError TIMEOUT if the broker stops responding
 */
export function waitForProxies(
  context: Context,
  select: (proxy: ProxyStatus) => ProxyStatus | false,
  timeoutMs = 10_000,
): Promise<{ snapshot: Snapshot; proxies: ProxyStatus[]; pending: ProxyStatus[] }> {
  let storedEpoch = Infinity;
  let attempts = 0;
  const isPending = ({ epoch, desiredEpoch, settingProblems = [] }: ProxyStatus): boolean =>
    (epoch ?? -1) < Math.min(desiredEpoch, storedEpoch) ||
    settingProblems.some(({ kind }) => kind === 'pending');
  const observe = async () => {
    throwIfAborted(context.signal);
    attempts++;
    const { snapshot } = await withMonitor(context, (each) => each.next({ skipProbes: true }));
    storedEpoch = Math.min(storedEpoch, snapshot.epoch);
    const proxies = snapshot.proxies.flatMap((proxy) => select(proxy) || []);
    return { snapshot, proxies, pending: proxies.filter(isPending) };
  };
  return pollBroker(observe, timeoutMs, ({ pending }) =>
    pending.some(({ epoch }) => epoch !== null || attempts < ATTEMPTS_MIN),
  ).catch(rethrowUnconfirmed);
}

/** Rethrows the failure of a request that followed a stored change, so that nobody concludes that nothing has changed. */
export function rethrowUnconfirmed(error: unknown): never {
  if (!(error instanceof BrokerClientError)) throw error;
  const message = `the change is stored, but the broker did not report whether it is in effect: ${error.code}. Run "undermoon status"`;
  throw new AdminError('TIMEOUT', message, { cause: error });
}
