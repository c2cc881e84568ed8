// The client limits of an upstream server. The proxy may not change them, and to the server a shared connection is one
// client, which it closes with the commands of all. So the proxy keeps its clients' commands from reaching the limits
// where it can, and otherwise gives them connections of their own.
//
// All times are in `DataLoop.nowMs`.
import { OUTPUT_LIMIT_SETTING, parseOutputLimits } from '@undermoon/cluster-meta';
import {
  encodeCommand,
  getReplyItems,
  getReplyText,
  PASS_THROUGH_LIMITS,
  RequestScanner,
  type RespValue,
} from '@undermoon/resp';

/** Reads the limits. */
export const READ_LIMITS: readonly string[] = [
  'CONFIG',
  'GET',
  OUTPUT_LIMIT_SETTING,
  'client-query-buffer-limit',
  'maxmemory-clients',
  'proto-max-bulk-len',
];
/** No server rejects a request of up to this size. */
export const SAFE_REQUEST_BYTES = 524_288;

/** What a server may have read beyond a transaction when it checks `client-query-buffer-limit`. */
const READ_AHEAD_BYTES = 65_536;
const READ_INTERVAL_MS = 1000;
/** How long a lost connection is blamed on a limit, if the server does not reveal its limits. */
const SUSPICION_MS = 600_000;
const SCANNER = new RequestScanner(PASS_THROUGH_LIMITS);
// Unknown commands: the server replies with an error that quotes the name, and aborts an open transaction.
const OVER_BULK_LIMIT = encodeCommand(['(argument exceeds proto-max-bulk-len of the server)']);
const OVER_QUERY_LIMIT = encodeCommand([
  '(request exceeds client-query-buffer-limit of the server)',
]);

/** Returns the values in the reply to `READ_LIMITS` by name. */
export function parseLimitsReply(reply: RespValue): ReadonlyMap<string, string> {
  const values = reply.type === 'map' ? reply.entries.flat() : getReplyItems(reply);
  const items = values.map((value) => getReplyText(value) ?? '');
  return new Map(items.flatMap((name, i) => (i % 2 === 0 ? [[name, items[i + 1] ?? '']] : [])));
}

/** What one event loop knows about the limits of one server. */
export class ServerLimits {
  /** True if the proxy's connections are exempt from eviction. False if the server has rejected CLIENT NO-EVICT. */
  isEvictionOff = true;
  /** True if the limits are unknown, because the server rejects `READ_LIMITS` or leaves them out of its reply. */
  isHidden = false;
  /** True if the server has `maxmemory-clients`. */
  evicts = false;
  readonly #onChange: () => void;
  /** True if the server has a `client-output-buffer-limit` for normal clients. */
  #limitsOutput = false;
  /** The server's `proto-max-bulk-len`, or `Infinity` if it is unknown. */
  #bulkBytesMax = Infinity;
  /** The server's `client-query-buffer-limit`, or `Infinity` if it is unknown. */
  #queryBytesMax = Infinity;
  /** When a connection last broke with commands in flight. */
  #lostAtMs = -Infinity;
  /** When the limits were last due to be read. `#inputBytes` is the clients' total input at that time. */
  #readAtMs = -Infinity;
  #inputBytes = 0;

  /** @param onChange Called when the result of `needsIsolation` may have changed. */
  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Checks whether one client's replies can make the server close a connection. */
  needsIsolation(nowMs: number): boolean {
    if (this.isHidden) return nowMs - this.#lostAtMs < SUSPICION_MS;
    return this.#limitsOutput || (this.evicts && !this.isEvictionOff);
  }

  /** Records that a connection broke with commands in flight. */
  onLoss(nowMs: number): void {
    this.#lostAtMs = nowMs;
    this.#onChange();
  }

  /**
   * Returns `true` if the caller should check the limits again now.
   * @param inputBytes The total input from clients. Nothing is read while it stays the same.
   */
  beginRead(nowMs: number, inputBytes: number): boolean {
    // The first call only starts the interval.
    if (this.#readAtMs < 0) this.#readAtMs = nowMs;
    const isDue = nowMs - this.#readAtMs >= READ_INTERVAL_MS && inputBytes !== this.#inputBytes;
    if (!isDue) return false;
    this.#readAtMs = nowMs;
    this.#inputBytes = inputBytes;
    return true;
  }

  /** Consumes the reply to `READ_LIMITS`. */
  accept(reply: RespValue): void {
    if (reply.type === 'error') {
      // These three errors are temporary, so a later attempt may succeed.
      this.isHidden ||= !/^(?:BUSY|LOADING|MASTERDOWN) /.test(reply.value);
      this.#onChange();
      return;
    }
    const limits = parseLimitsReply(reply);
    const get = (name: string): string => limits.get(name) ?? '';
    const output = parseOutputLimits(get(OUTPUT_LIMIT_SETTING));
    const { hardBytes = 0, softBytes = 0 } = (output.ok && output.value.normal) || {};
    // Some managed services reply with an empty list.
    this.isHidden = !output.ok;
    this.#limitsOutput = hardBytes > 0 || softBytes > 0;
    this.evicts = Number.parseInt(get('maxmemory-clients'), 10) > 0;
    this.#bulkBytesMax = Number(get('proto-max-bulk-len')) || Infinity;
    this.#queryBytesMax = Number(get('client-query-buffer-limit')) || Infinity;
    this.#onChange();
  }

  /**
   * Replaces each command for which the server would close the connection with one that it replies to with an error.
   * @param sink If its unit has several commands, they are a transaction, whose total size counts.
   * @returns `null` if no command has to be replaced.
   */
  replaceOversized(commands: Buffer, sink: { readonly unitSize?: number }): Buffer | null {
    const isTransaction = (sink.unitSize ?? 1) > 1;
    const queuedBytesMax = this.#queryBytesMax - READ_AHEAD_BYTES;
    if (commands.length <= Math.min(this.#bulkBytesMax, queuedBytesMax)) return null;
    // The server also counts the input of an aborted transaction, so all commands but MULTI and EXEC are replaced.
    const isOverQueue = isTransaction && commands.length > queuedBytesMax;
    const parts: Buffer[] = [];
    let isIntact = true;
    for (let start = 0; start < commands.length;) {
      const end = SCANNER.scan(commands, start, commands.length);
      if (end < 0) return null;
      const replacement =
        this.#checkArguments() ?? (isOverQueue && SCANNER.argc > 1 ? OVER_QUERY_LIMIT : null);
      parts.push(replacement ?? commands.subarray(start, end));
      isIntact &&= replacement === null;
      start = end;
    }
    return isIntact ? null : Buffer.concat(parts);
  }

  /** Returns the replacement for the scanned command if one of its arguments is too large, or else `null`. */
  #checkArguments(): Buffer | null {
    for (let i = 0; i < SCANNER.argc; i++) {
      const size = (SCANNER.argEnd[i] ?? 0) - (SCANNER.argStart[i] ?? 0);
      if (size > this.#bulkBytesMax) return OVER_BULK_LIMIT;
      // The query buffer also holds the argument's CRLF.
      if (size + 2 > this.#queryBytesMax) return OVER_QUERY_LIMIT;
    }
    return null;
  }
}
