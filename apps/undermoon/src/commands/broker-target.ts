import path from 'node:path';
import { createClusterAccess, type AccessOptions } from '@undermoon/admin';

import { connectToBrokers, parseBrokerUrls } from '@undermoon/admin/internal';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { toBrokerUrl } from '@undermoon/broker-api/internal';
import { readRunFile } from '@undermoon/local-cluster/internal';
import type { SecretSource } from '@undermoon/runtime/node';

import type { Flag, Invocation } from '../command-line.ts';
import { LOGIN_FLAGS, readAccessOptions, readToken } from './cluster-login.ts';

const BROKER_FLAG: Flag = {
  name: 'broker',
  value: 'url',
  doc: 'Broker URL, or several separated by commas (default: $UNDERMOON_BROKER, then the broker of "undermoon up" in ./.undermoon, then http://127.0.0.1:7799)',
};

/** The flag for machine-readable output. */
export const JSON_FLAG: Flag = { name: 'json', doc: 'Print JSON, one object per line' };

/** The flag for the key of a backup archive. */
export const KEY_FLAG: Flag = {
  name: 'key-file',
  value: 'path',
  doc: 'File with the encryption key (default: $UNDERMOON_BACKUP_KEY_FILE)',
};

/** Flags of every command that connects to a broker. */
export const BROKER_FLAGS: readonly Flag[] = [
  BROKER_FLAG,
  JSON_FLAG,
  ...LOGIN_FLAGS.map((flag) => ({ ...flag, isAdvanced: true })),
];

/** The brokers to connect to, and the source of their URLs. */
export interface BrokerTarget {
  /** The URL of each broker. */
  readonly addresses: readonly string[];
  /** The URLs of all of them, separated by commas. */
  readonly url: string;
  readonly chosenBy: string;
  readonly token: SecretSource | null;
  /** The logins and certificates for the brokers, proxies and Redis servers. */
  readonly access: AccessOptions;
}

const DEFAULT_ADDRESS = '127.0.0.1:7799';
const RUN_FOLDER = './.undermoon';

/**
 * Determines which broker a command connects to.
 * @throws CommandError USAGE if the URL is malformed
 */
export function resolveBrokerTarget(invocation: Invocation): BrokerTarget {
  const access = readAccessOptions(invocation);
  const { tls } = createClusterAccess(access);
  const [urls, chosenBy] = chooseUrls(invocation);
  const addresses = parseBrokerUrls(urls, chosenBy).map((url) => toBrokerUrl(url, tls));
  return { addresses, url: addresses.join(','), chosenBy, token: readToken(invocation), access };
}

function chooseUrls(invocation: Invocation): readonly [urls: string, chosenBy: string] {
  const flag = invocation.text('broker');
  if (flag !== null) return [flag, '--broker'];
  const variable = invocation.env['UNDERMOON_BROKER'] ?? '';
  if (variable !== '') return [variable, 'UNDERMOON_BROKER'];
  const record = readRunFile(path.resolve(RUN_FOLDER));
  if (typeof record !== 'string') return [record.broker, `${RUN_FOLDER}/run.json`];
  return [DEFAULT_ADDRESS, 'the default'];
}

/** Returns the `installation` setting of a broker that cannot be asked, if it is known. */
export function findInstallation({ env }: Invocation, { url }: BrokerTarget): string | undefined {
  const directory = path.resolve(RUN_FOLDER);
  const record = readRunFile(directory);
  const isLocal = typeof record !== 'string' && record.broker === url;
  return isLocal ? `up:${directory}` : env['UNDERMOON_INSTALLATION'];
}

/** Runs a callback with a broker client, and closes the client afterwards. */
export async function withBroker<T>(
  target: BrokerTarget,
  callback: (broker: BrokerClient) => Promise<T>,
): Promise<T> {
  const { addresses, token, access } = target;
  const broker = await connectToBrokers(addresses, { token, tls: access.tls });
  try {
    return await callback(broker);
  } finally {
    await broker.close();
  }
}
