/** The minimal interface that the workload needs from an unmodified ioredis or node-redis cluster client. */
export interface StockClient {
  readonly name: string;
  /** Sends one command; `key` is its first key. */
  send(key: string, args: readonly string[]): Promise<unknown>;
  /** Sends commands for one slot through the client's pipeline API. Rejects if any of them fails. */
  sendPipeline(key: string, commands: readonly (readonly string[])[]): Promise<readonly unknown[]>;
  /** Messages of the client's connection error events. */
  readonly connectionErrors: readonly string[];
  close(): Promise<void>;
}

export interface StockClientOptions {
  /** `host:port` of nodes to start from. */
  readonly nodes: readonly string[];
  readonly protocol: 2 | 3;
  /** Password of the default user. Only the ioredis client supports it. */
  readonly password?: string;
  /** Turns on TLS with this CA. Only the ioredis client supports it. */
  readonly ca?: string;
  /** Interval of ioredis's slot refresh. Default: 2000. */
  readonly slotsRefreshMs?: number;
  /** Command timeout, for tests that freeze a node. Without it, clients wait for the TCP timeout. */
  readonly commandTimeoutMs?: number;
  /**
   * Timeout of ioredis's slot refresh, after which it reports an error and tries another node. Its default of one
   * second is sometimes exceeded on a busy machine.
   */
  readonly slotsTimeoutMs?: number;
}

/** Normalizes a reply, removing the differences between RESP2 and RESP3 and between clients. */
export function normalizeReply(reply: unknown): unknown {
  if (reply === null || reply === undefined) return null;
  if (Buffer.isBuffer(reply)) return reply.toString();
  if (Array.isArray(reply)) return reply.map(normalizeReply);
  if (reply instanceof Set) return [...reply].map(normalizeReply);
  if (reply instanceof Map) return [...reply].flat().map(normalizeReply);
  if (typeof reply === 'object') return Object.entries(reply).flat().map(normalizeReply);
  if (typeof reply === 'boolean') return reply ? '1' : '0';
  if (typeof reply === 'number' || typeof reply === 'bigint') return reply.toString();
  return reply;
}
