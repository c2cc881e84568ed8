import {
  OUTPUT_LIMIT_SETTING,
  type OutputLimit,
  parseOutputLimits,
  splitOutputLimits,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import type { ConfigSource } from '../../control/config-table.ts';
import { findInfoField } from '../../protocol/info-field.ts';
import { isRejected } from '../../sockets/is-rejected.ts';

/**
 * The values to which limits are lifted on the server, so that they cannot hit the proxy's connections. 0 means
 * unlimited. A size that is already higher is left alone.
 */
const LIFTED = new Map([
  ['client-query-buffer-limit', 2 ** 30],
  ['maxmemory-clients', 0],
  ['proto-max-bulk-len', 2 ** 29],
  ['timeout', 0],
]);
/** One connection receives the messages for all subscribers of an event loop. It stays limited in case that hangs. */
const LINK_LIMIT = { hardBytes: 2 ** 30, softBytes: 2 ** 28, text: 'pubsub 1gb 256mb 60' };
const DEFAULT_PUBSUB_LIMIT = 'pubsub 33554432 8388608 60';
/** More input between two checks than the checks themselves cause. */
const TRAFFIC_BYTES = 4096;

export interface ClientLimitOptions {
  readonly logger: Logger;
  /** The proxy's parameters, which take over the limits. */
  readonly config?: ConfigSource;
}

/** A parameter of the server that must be set to the value `lifted`. */
interface Lift {
  readonly name: string;
  readonly lifted: string;
  /** The server's value, or `null` if it is the default of Redis. */
  readonly found: string | null;
}

/**
 * Moves the client limits that are set directly on a server to the proxy, because they would hit shared connections.
 */
export class ClientLimitMover {
  readonly #client: RedisControlClient;
  readonly #options: ClientLimitOptions;
  /** `known` once the limits have been read and moved on this connection. `rejected` if the server denies CONFIG. */
  #state: 'unknown' | 'known' | 'rejected' = 'unknown';
  /**
   * With `#inputBytes`, the server's counters at the last check. While they stand still, nobody has sent CONFIG SET.
   */
  #connectionCount = 0;
  #inputBytes = 0;

  constructor(client: RedisControlClient, options: ClientLimitOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Called for a new connection, which may lead to a restarted server. */
  forget(): void {
    this.#state = 'unknown';
  }

  /** Reads the limits again if the server's `info` shows a new connection or traffic. Never rejects. */
  async refresh(info: string | null): Promise<void> {
    const connectionCount = Number(findInfoField(info ?? '', 'total_connections_received') ?? 0);
    const inputBytes = Number(findInfoField(info ?? '', 'total_net_input_bytes') ?? 0);
    const isIdle =
      connectionCount === this.#connectionCount && inputBytes - this.#inputBytes < TRAFFIC_BYTES;
    this.#connectionCount = connectionCount;
    this.#inputBytes = inputBytes;
    if (this.#state === 'rejected' || (this.#state === 'known' && isIdle)) return;
    this.#state = await this.#move();
  }

  /** Hands the server's limits to the proxy, and lifts them on the server. Resolves to the next `#state`. */
  async #move(): Promise<'unknown' | 'known' | 'rejected'> {
    const client = this.#client;
    const read = await client.request(['CONFIG', 'GET', OUTPUT_LIMIT_SETTING, ...LIFTED.keys()]);
    if (!read.ok) return isRejected(read) ? 'rejected' : 'unknown';
    const items = getReplyItems(read.value).map((item) => getReplyText(item) ?? '');
    const lifts = items.flatMap((name, i) => (i % 2 ? [] : planLifts(name, items[i + 1] ?? '')));
    for (const { name, lifted, found } of lifts) {
      // The proxy goes first, so that the limit is always in force.
      const parameter = this.#options.config?.find((each) => each.name === name);
      if (found !== null) parameter?.useServerValue?.(found);
      const reply = await client.request(['CONFIG', 'SET', name, lifted]);
      if (!reply.ok) return isRejected(reply) ? 'rejected' : 'unknown';
      if (found === null) continue;
      this.#options.logger.warn(
        { node: client.address, name, value: found },
        'moved a client limit from the Redis server to this proxy until it restarts; store it with "undermoon cluster config set"',
      );
    }
    return 'known';
  }
}

function planLifts(name: string, found: string): readonly Lift[] {
  if (name === OUTPUT_LIMIT_SETTING) return planOutputLifts(found);
  const lifted = LIFTED.get(name);
  const value = Number.parseInt(found, 10);
  const isLimit = lifted === 0 ? value > 0 : value < (lifted ?? 0);
  return isLimit ? [{ name, lifted: String(lifted), found }] : [];
}

/** Plans the changes to `client-output-buffer-limit`. Its `replica` class does not affect clients, and is kept. */
function planOutputLifts(text: string): readonly Lift[] {
  const limits = parseOutputLimits(text);
  if (!limits.ok) return [];
  const name = OUTPUT_LIMIT_SETTING;
  const parts = splitOutputLimits(text);
  const lifts: Lift[] = [];
  if (isBelow(limits.value.normal, { hardBytes: Infinity, softBytes: Infinity }))
    lifts.push({ name, lifted: 'normal 0 0 0', found: parts.get('normal') ?? null });
  if (isBelow(limits.value.pubsub, LINK_LIMIT)) {
    const found = parts.get('pubsub') ?? null;
    const isDefault = found === DEFAULT_PUBSUB_LIMIT;
    lifts.push({ name, lifted: LINK_LIMIT.text, found: isDefault ? null : found });
  }
  return lifts;
}

/** Checks whether a limit is stricter than the proxy needs. A size of 0 means unlimited. */
function isBelow(limit: OutputLimit | undefined, needed: Omit<OutputLimit, 'softMs'>): boolean {
  const { hardBytes = 0, softBytes = 0 } = limit ?? {};
  return (
    (hardBytes > 0 && hardBytes < needed.hardBytes) ||
    (softBytes > 0 && softBytes < needed.softBytes)
  );
}
