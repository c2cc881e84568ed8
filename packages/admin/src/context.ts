import {
  BrokerClientError,
  createBrokerClient,
  type BrokerClient,
  type BrokerClientOptions,
  type BrokerTransportOptions,
} from '@undermoon/broker-api/client';
import {
  BROKER_ADDRESS_FORMS,
  isBrokerUnavailable,
  parseBrokerAddress,
} from '@undermoon/broker-api/internal';
import {
  parseClusterName,
  parseNodeAddress,
  type ClusterName,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { findUnknownOption, redactUrl, sleep, withDeadline } from '@undermoon/runtime';
import { systemClock, type SecretSource } from '@undermoon/runtime/node';

import { ABORTED, throwIfAborted, unlessAborted } from './abort.ts';
import { createClusterAccess, type AccessOptions, type ClusterAccess } from './cluster-access.ts';
import { AdminError } from './errors.ts';
import { withBrokerRelay } from './status/collect/broker-relay.ts';

/** Options that every operation accepts. */
export interface AdminOptions extends AccessOptions, BrokerTransportOptions {
  /**
   * The broker's URL, such as `http://127.0.0.1:7799` or `https://example.com/redis`, or a client, which is left
   * open. For replicated brokers, separate their URLs with commas.
   */
  readonly broker: string | BrokerClient;
  /** A broker token. Like `headers` and `dispatcher`, it is only used if `broker` is a URL. */
  readonly token?: SecretSource | null | undefined;
  /**
   * Aborts the operation with the code `INTERRUPTED`. A change that the broker has already
   * accepted is not undone.
   */
  readonly signal?: AbortSignal | undefined;
}

/** Options of an operation on one cluster. */
export interface ClusterOptions extends AdminOptions {
  /** The cluster's name. */
  readonly cluster: string;
}

/** Options of an operation on one proxy. */
export interface ProxyOptions extends AdminOptions {
  /** The proxy's `host:port`. */
  readonly address: string;
}

/** `AdminOptions` after validation. */
export interface Context {
  readonly broker: BrokerClient;
  readonly access: ClusterAccess;
  readonly signal: AbortSignal;
}

const COMMON_OPTIONS: readonly string[] = [
  'broker',
  'token',
  'headers',
  'dispatcher',
  'credentials',
  'tls',
  'backendTls',
  'signal',
];

/**
 * The entry point of every operation: validates the options, and opens and closes the broker client.
 * @param ownOptions The options that the operation accepts in addition to `AdminOptions`.
 */
export async function runOperation<Options extends AdminOptions, Result>(
  options: Options,
  ownOptions: readonly (keyof Options & string)[],
  operation: (context: Context) => Promise<Result>,
): Promise<Result> {
  checkOptionNames(options, [...COMMON_OPTIONS, ...ownOptions]);
  const { signal = new AbortController().signal, token = null, headers, dispatcher } = options;
  const access = createClusterAccess(options);
  throwIfAborted(signal);
  const broker =
    typeof options.broker === 'string'
      ? await connectToBrokers(parseBrokerUrls(options.broker), {
          token,
          tls: access.tls,
          headers,
          dispatcher,
        })
      : options.broker;
  try {
    // Added here, so that no operation waits for the status of a proxy only because it lacks the control password.
    const proxies = withBrokerRelay(access.proxies, broker);
    return await operation({ broker, access: { ...access, proxies }, signal });
  } finally {
    if (broker !== options.broker) await broker.close();
  }
}

/** Like `runOperation`, but an abort does not wait for a request that is in flight. */
export function runAbortable<Options extends AdminOptions, Result>(
  options: Options,
  ownOptions: readonly (keyof Options & string)[],
  operation: (context: Context) => Promise<Result>,
): Promise<Result> {
  return runOperation(options, ownOptions, (context) =>
    unlessAborted(context.signal, ABORTED, () => operation(context)),
  );
}

/** @throws AdminError INVALID_OPTION if `options` has a key that is not in `names` */
export function checkOptionNames(options: object, names: readonly string[]): void {
  const unknown = findUnknownOption(options, names);
  if (unknown !== null) throw new AdminError('INVALID_OPTION', unknown);
}

/**
 * Splits a comma-separated list of broker URLs. Without a scheme, an address follows the TLS mode.
 * @param label Names the value in the error message.
 * @throws AdminError INVALID_ARGUMENT
 */
export function parseBrokerUrls(urls: string, label = 'broker'): string[] {
  return urls.split(',').map((text) => {
    const url = parseBrokerAddress(text.trim());
    if (url !== null) return url;
    throw invalidArgument(label, BROKER_ADDRESS_FORMS, redactUrl(text));
  });
}

/** The credentials and transport of a broker client. */
export type BrokerLogin = Pick<BrokerClientOptions, 'token' | 'tls' | 'headers' | 'dispatcher'>;

const BROKER_PROBE_TIMEOUT_MS = 1000;
/** Each broker is probed this long after the one before it, unless one has responded. */
const BROKER_HEAD_START_MS = 250;

/**
 * Creates a client that starts with the first broker that responds. A change that times out is never sent again, so
 * without this check every change would fail while the first broker's host is down. The caller closes the client.
 * @throws BrokerClientError BROKER_UNSUPPORTED
 */
export async function connectToBrokers(
  brokers: readonly string[],
  login: BrokerLogin = {},
): Promise<BrokerClient> {
  const first = brokers.length > 1 ? await findResponsiveBroker(brokers, login) : 0;
  const client = createBrokerClient({
    brokers: [...brokers.slice(first), ...brokers.slice(0, first)],
    ...login,
  });
  // A broker of undermoon 0.6 lacks this route. It would accept some changes, but without their safety checks.
  const check = client.call('health').catch((error: unknown) => error);
  const error = await withDeadline(systemClock, BROKER_PROBE_TIMEOUT_MS, check, () => null);
  // Other failures are left to the operation, which may retry or work without a broker.
  if (!(error instanceof BrokerClientError) || error.code !== 'BROKER_UNSUPPORTED') return client;
  await client.close();
  throw error;
}

async function findResponsiveBroker(
  brokers: readonly string[],
  login: BrokerLogin,
): Promise<number> {
  const probes = brokers.map((broker) =>
    createBrokerClient({ ...login, brokers: [broker], timeoutMs: BROKER_PROBE_TIMEOUT_MS }),
  );
  const found = new AbortController();
  const replies = probes.map(async (probe, index) => {
    await sleep(systemClock, index * BROKER_HEAD_START_MS, found.signal);
    found.signal.throwIfAborted();
    // Unlike the health check, this also needs the broker's storage.
    await probe.epoch().catch((error: unknown) => {
      if (!(error instanceof BrokerClientError) || isBrokerUnavailable(error)) throw error;
    });
    return index;
  });
  try {
    return await Promise.any(replies).catch(() => 0);
  } finally {
    found.abort();
    await Promise.all(probes.map((probe) => probe.close()));
  }
}

/**
 * Validates a cluster name.
 * @param label Names the value in the error message.
 * @throws AdminError INVALID_ARGUMENT
 */
export function toClusterName(name: string, label = 'cluster'): ClusterName {
  const parsed = parseClusterName(name);
  if (parsed !== null) return parsed;
  throw invalidArgument(label, '1 to 31 characters from A-Z a-z 0-9 @ - _', name);
}

/**
 * Validates a `host:port` address.
 * @param label Names the value in the error message.
 * @throws AdminError INVALID_ARGUMENT
 */
export function toAddress(address: string, label = 'address'): NodeAddress {
  const parsed = parseNodeAddress(address);
  if (parsed === null) throw invalidArgument(label, 'host:port', address);
  return parsed;
}

/** Throws an `AdminError` with the code INVALID_ARGUMENT unless `value` is undefined or a non-negative number. */
export function checkNonNegative(label: string, value: number | undefined): void {
  if (value !== undefined && !(value >= 0)) throw invalidArgument(label, '0 or more', value);
}

/** @throws AdminError INVALID_ARGUMENT unless `value` is an integer above 0 */
export function checkPositiveInteger(label: string, value: number): void {
  if (!Number.isInteger(value) || value < 1)
    throw invalidArgument(label, 'a positive integer', value);
}

/** Creates the error for an option with a malformed value. */
export function invalidArgument(label: string, expected: string, value: unknown): AdminError {
  const message = `${label}: expected ${expected}, got ${JSON.stringify(value)}`;
  return new AdminError('INVALID_ARGUMENT', message);
}
