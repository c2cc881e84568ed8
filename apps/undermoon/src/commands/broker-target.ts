import path from 'node:path';

import { connectToBrokers, parseBrokerUrls } from '@undermoon/admin';
import { readRunFile } from '@undermoon/local-cluster';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';

import type { Flag, Invocation } from '../command-line.ts';

const BROKER_FLAG: Flag = {
  name: 'broker',
  value: 'url',
  doc: 'Broker URL, or several separated by commas (default: $UNDERMOON_BROKER, then the broker of "undermoon up" in ./.undermoon, then http://127.0.0.1:7799)',
};

/** Flags of every command that connects to a broker. */
export const BROKER_FLAGS: readonly Flag[] = [
  BROKER_FLAG,
  { name: 'json', doc: 'Print JSON, one object per line' },
];

/** The brokers to connect to, and the source of their URLs. */
export interface BrokerTarget {
  readonly addresses: readonly NodeAddress[];
  /** The URLs of all of them, separated by commas. */
  readonly url: string;
  readonly chosenBy: string;
  /** The bearer token for requests that modify metadata. */
  readonly token: string | null;
}

const DEFAULT_URL = 'http://127.0.0.1:7799';
const RUN_FOLDER = './.undermoon';

/**
 * Determines which broker a command connects to.
 * @throws CommandError USAGE if the URL is malformed
 */
export function resolveBrokerTarget(invocation: Invocation): BrokerTarget {
  // The token has no flag, because other users can read a process's command line.
  return { ...chooseTarget(invocation), token: invocation.env['UNDERMOON_BROKER_TOKEN'] ?? null };
}

function chooseTarget(invocation: Invocation): Omit<BrokerTarget, 'token'> {
  const flag = invocation.text('broker');
  if (flag !== null) return parseTarget(flag, '--broker');
  const variable = invocation.env['UNDERMOON_BROKER'] ?? '';
  if (variable !== '') return parseTarget(variable, 'UNDERMOON_BROKER');
  const record = readRunFile(path.resolve(RUN_FOLDER));
  if (typeof record !== 'string') return parseTarget(record.broker, `${RUN_FOLDER}/run.json`);
  return parseTarget(DEFAULT_URL, 'the default');
}

/** Runs a callback with a broker client, and closes the client afterwards. */
export async function withBroker<T>(
  target: BrokerTarget,
  callback: (broker: BrokerClient) => Promise<T>,
): Promise<T> {
  const broker = await connectToBrokers(target.addresses, target.token);
  try {
    return await callback(broker);
  } finally {
    await broker.close();
  }
}

function parseTarget(text: string, chosenBy: string): Omit<BrokerTarget, 'token'> {
  const addresses = parseBrokerUrls(text, chosenBy);
  return { addresses, url: addresses.map((address) => `http://${address}`).join(','), chosenBy };
}
