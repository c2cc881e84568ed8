// Redis cannot count the keys with a prefix, but it can report when any of them changes. So the keys of the emulated
// databases are counted once with SCAN, and broadcast tracking shows for how long that count holds.
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type {
  DedicatedConnection,
  DedicatedConnectionHolder,
} from '../../backend/dedicated-pool.ts';
import { PushFrames } from '../../backend/push-frames.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { NAMESPACE_PREFIX } from '../../protocol/key-namespace.ts';
import type { ProxyContext } from '../../request/context.ts';

/** Tracking slows a server's writes slightly, so it ends when the count has not been used for this long. */
const IDLE_MS = 300_000;
/** The delay after a failed count, before the next one may start. */
const RETRY_MS = 1000;
const TRACK = ['CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', NAMESPACE_PREFIX];
const SCAN_OPTIONS = ['MATCH', `${NAMESPACE_PREFIX}*`, 'COUNT', '2000'];
const PAGE_HEAD = /^\*2\r\n\$\d+\r\n(\d+)\r\n\*(\d+)/;

/** The result of `countOtherKeys`. 'unknown' means that the keys keep changing, or that the server cannot track them. */
type OtherKeyCount = number | 'counting' | 'unknown';

const COUNTERS = new WeakMap<BackendGroup, OtherKeyCounter>();

/** Returns the number of keys that databases other than 0 have on a server, and starts to count them if needed. */
export function countOtherKeys(context: ProxyContext, server: BackendGroup): OtherKeyCount {
  let counter = COUNTERS.get(server);
  if (counter === undefined || counter.isExpired) {
    counter = new OtherKeyCounter(context, server);
    COUNTERS.set(server, counter);
  }
  counter.usedAtMs = context.loop.nowMs;
  return counter.count;
}

class OtherKeyCounter implements DedicatedConnectionHolder {
  readonly isBlocking = false;
  count: OtherKeyCount = 'counting';
  usedAtMs = 0;
  readonly #context: ProxyContext;
  #reserved: DedicatedConnection | null;
  #expiresAtMs = Number.POSITIVE_INFINITY;

  constructor(context: ProxyContext, { address }: BackendGroup) {
    this.#context = context;
    this.#reserved = context.dedicated.acquire(address, 3, this);
    const pushes = new PushFrames(context.options.outputBytesMax, () => this.#end());
    this.#reserved?.connection.setPushHandler(pushes);
    this.#send(TRACK, (reply) => (reply === '+OK' ? this.#scan('0', 0) : this.#end()));
  }

  get isExpired(): boolean {
    return this.#context.loop.nowMs >= this.#expiresAtMs;
  }

  onTick(): void {
    if (this.#context.loop.nowMs - this.usedAtMs > IDLE_MS) this.#end();
  }

  onLost(): void {
    this.#end();
  }

  #scan(cursor: string, found: number): void {
    this.#send(['SCAN', cursor, ...SCAN_OPTIONS], (reply) => {
      const [, next, length] = PAGE_HEAD.exec(reply) ?? [];
      if (next === undefined) this.#end();
      else if (next === '0') this.count = found + Number(length);
      else this.#scan(next, found + Number(length));
    });
  }

  #send(args: readonly string[], onReply: (reply: string) => void): void {
    if (this.#reserved === null) return this.#end();
    sendTextCommand(this.#reserved.connection, args, (reply) => {
      if (this.count === 'counting') onReply(reply ?? '');
    });
  }

  #end(): void {
    if (this.count === 'unknown') return;
    const { dedicated, loop } = this.#context;
    this.#expiresAtMs = loop.nowMs + (this.count === 'counting' ? RETRY_MS : 0);
    this.count = 'unknown';
    const reserved = this.#reserved;
    this.#reserved = null;
    // The connection may be in the middle of reading.
    if (reserved !== null) queueMicrotask(() => dedicated.drop(reserved));
  }
}
