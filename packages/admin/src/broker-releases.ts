// A program may call any route of its own release, and any broker may lead. So brokers are upgraded first.
import {
  BrokerClientError,
  createBrokerClient,
  type BrokerClient,
  type RunningBroker,
} from '@undermoon/broker-api/client';
import { isRouteMissing } from '@undermoon/broker-api/internal';
import { findBrokerAccess } from '@undermoon/broker-api/internal/http';

import manifest from '../package.json' with { type: 'json' };

const TIMEOUT_MS = 2000;

/** Checks whether a version belongs to an earlier minor release than another. Patch releases share their protocols. */
function isEarlierRelease(version: string, other: string): boolean {
  const toMinor = (text: string): string => text.split('.', 2).join('.');
  return toMinor(version).localeCompare(toMinor(other), 'en', { numeric: true }) < 0;
}

async function isOlderBroker(broker: BrokerClient): Promise<boolean> {
  try {
    const { version } = await broker.call('release');
    return isEarlierRelease(version, manifest.version);
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    return isRouteMissing(error.code);
  }
}

/** Lists the brokers that run an earlier release than this program, among those that respond at `addresses`. */
export async function listOlderBrokers(
  broker: BrokerClient,
  addresses: readonly string[],
): Promise<string[]> {
  const access = findBrokerAccess(broker);
  // A client without addresses calls a broker in this process.
  if (access === null) return [];
  const checks = addresses.map(async (address) => {
    const client = createBrokerClient({ ...access, brokers: [address], timeoutMs: TIMEOUT_MS });
    try {
      return (await isOlderBroker(client)) ? [address] : [];
    } finally {
      await client.close();
    }
  });
  return (await Promise.all(checks)).flat();
}

/** Calls `listOlderBrokers` for the brokers that the client knows, and those that their storage lists as `running`. */
export function findOlderBrokers(
  broker: BrokerClient,
  running: readonly RunningBroker[] | null | undefined,
): Promise<string[]> {
  const known = new Set(broker.brokers.map((url) => url.replace(/^\w+:\/\//, '')));
  const others = (running ?? []).flatMap(({ address }) => (known.has(address) ? [] : address));
  return listOlderBrokers(broker, [...broker.brokers, ...others]);
}
