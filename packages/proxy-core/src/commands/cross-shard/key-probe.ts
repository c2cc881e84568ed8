// Finds out which keys exist, with as few commands as possible, and has the servers report their next change.
//
// `key-watcher.ts` uses these probes for blocking commands whose keys are on several servers.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_NONE } from '@undermoon/commands';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type {
  DedicatedConnection,
  DedicatedConnectionHolder,
} from '../../backend/dedicated-pool.ts';
import { PushFrames } from '../../backend/push-frames.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { getBulkPayload, REPLY_INVALID_SUBCOMMAND, splitElements } from '../../protocol/replies.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { getServerKind } from '../../routing/backend-kind.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { isAllKeys, parseInvalidation } from '../tracking/invalidation.ts';

/** The state of one key. The result of a probe has one such character per key. */
export const KEY_STATE = { ABSENT: '0', PRESENT: '1', UNKNOWN: '?' } as const;

const BATCH_KEYS_MAX = 512;
/** EXISTS returns only a count, so a batch with a mixed result is repeated in this many parts. */
const PART_COUNT = 8;
/** The delay before a link that has never worked is tried again. */
const RETRY_MS = 10_000;
/** A link is closed after this long without a probe. */
const UNUSED_MS = 15_000;

/** Keys that one command can check. */
interface KeyBatch<T> {
  /** The server or proxy that has the keys. `undefined` if their slots are blocked or have no owner. */
  readonly group: BackendGroup | undefined;
  readonly items: T[];
}

/** Divides keys by their server or proxy, and on a Redis Cluster by their slot. */
export function batchKeys<T extends { readonly key: Buffer }>(
  { slots, groups, table, placement }: ProxyContext,
  items: Iterable<T>,
): readonly KeyBatch<T>[] {
  const batches: KeyBatch<T>[] = [];
  // The batch that is being filled for each slot (on a Redis Cluster) or backend index.
  const open = new Map<number, KeyBatch<T>>();
  for (const item of items) {
    const slot = placement.getKeySlot(item.key);
    const target = slots[slot] ?? -1;
    const id = getServerKind(table).isSingleSlot ? slot : target;
    let batch = open.get(id);
    if (batch === undefined || batch.items.length === BATCH_KEYS_MAX) {
      batch = { group: groups[target], items: [] };
      open.set(id, batch);
      batches.push(batch);
    }
    batch.items.push(item);
  }
  return batches;
}

/** Resolves with a `KEY_STATE` for each key. Any failure, including a redirect, makes it unknown. */
async function probeKeys(connection: BackendConnection, keys: readonly Buffer[]): Promise<string> {
  // The waiters of all other keys would wait for a lock too.
  const locked = connection.locks.mayApply ? keys.map((key) => connection.locks.findKey(key)) : [];
  if (locked.some((lock) => lock !== null)) {
    const free = keys.filter((_, i) => locked[i] === null);
    const states = free.length === 0 ? '' : await probeKeys(connection, free);
    let at = 0;
    return locked.map((lock) => (lock === null ? states.charAt(at++) : KEY_STATE.UNKNOWN)).join('');
  }
  const { isProxy } = connection.options.kind;
  const command = [...(isProxy ? ['UMCTL'] : []), 'EXISTS', ...keys];
  // Counted in advance, so that the server never reports a miss that is not known to be the proxy's.
  connection.meter.countOwnLookups(0, keys.length);
  const reply = await new Promise<string>((resolve) => {
    sendTextCommand(connection, command, (text) => resolve(text ?? ''));
  });
  const count = reply.startsWith(':') ? Number(reply.slice(1)) : null;
  // Correct that advance: the keys that exist were hits, not misses. Without a count, take all of it back.
  connection.meter.countOwnLookups(count ?? 0, -(count ?? keys.length));
  // Another proxy replies with the states themselves. A server replies with the number of keys that exist.
  if (reply.startsWith('+') && reply.length === 1 + keys.length) return reply.slice(1);
  if (isProxy || count === null) return KEY_STATE.UNKNOWN.repeat(keys.length);
  if (count === 0) return KEY_STATE.ABSENT.repeat(keys.length);
  if (!(count < keys.length)) return KEY_STATE.PRESENT.repeat(keys.length);
  const size = Math.ceil(keys.length / PART_COUNT);
  const parts = Array.from({ length: Math.ceil(keys.length / size) }, (_, i) =>
    probeKeys(connection, keys.slice(i * size, (i + 1) * size)),
  );
  return (await Promise.all(parts)).join('');
}

/**
 * Handles UMCTL EXISTS, another proxy's probe for keys in any slots. Unlike EXISTS, it does not count as an access to
 * the keys. They are tracked if the connection has CLIENT TRACKING on.
 */
export function handlePeerProbe(client: Client, args: readonly Buffer[]): void {
  if (args.length < 3) return client.reply(REPLY_INVALID_SUBCOMMAND);
  const items = args.slice(2).map((key) => ({ key, state: KEY_STATE.UNKNOWN as string }));
  const probes = batchKeys(client.context, items).map(async ({ group, items: batch }) => {
    // A probe is not forwarded again, so keys that are not served here stay unknown.
    if (group === undefined || group.isProxy) return;
    const keys = batch.map(({ key }) => key);
    const states = await probeKeys(client.getBackend(group, SLOT_NONE), keys);
    for (const [i, item] of batch.entries()) item.state = states.charAt(i);
  });
  const encode = (): Buffer => Buffer.from(`+${items.map(({ state }) => state).join('')}\r\n`);
  replyAsync(client, Promise.all(probes).then(encode));
}

/** Receives the latin1 names of keys that have changed, or `null` if any may have. */
type ChangeListener = (names: readonly string[] | null) => void;

/** An event loop's connections for probes: up to two per server or proxy, one of them with CLIENT TRACKING. */
export class ProbeLinks {
  readonly #context: ProxyContext;
  readonly #onChange: ChangeListener;
  readonly #untracked = new Map<NodeAddress, ProbeLink>();
  readonly #tracked = new Map<NodeAddress, ProbeLink>();

  constructor(context: ProxyContext, onChange: ChangeListener) {
    this.#context = context;
    this.#onChange = onChange;
  }

  /** Opens the tracking link to a server if necessary. Returns whether the link is ready for tracked probes. */
  prepareTracking({ address }: BackendGroup): boolean {
    const link = this.#use(address, true);
    return link.connection !== null && link.hasWorked;
  }

  /** See `probeKeys`. With `isTracked`, the next change of each key whose state is known will be reported. */
  async probe(group: BackendGroup, keys: readonly Buffer[], isTracked: boolean): Promise<string> {
    const link = this.#use(group.address, isTracked);
    const states = await link.probe(keys);
    if (!isTracked && !states.includes(KEY_STATE.UNKNOWN)) link.hasWorked = true;
    return states;
  }

  /** Closes the links that are no longer used, and returns how many are left. */
  sweep(): number {
    const { loop, groups } = this.#context;
    for (const links of [this.#untracked, this.#tracked]) {
      for (const [address, link] of links) {
        const isListed = groups.some((group) => group.address === address);
        if (isListed && loop.runningMs - link.usedMs < UNUSED_MS) continue;
        links.delete(address);
        link.close();
      }
    }
    return this.#untracked.size + this.#tracked.size;
  }

  /** Returns the link to `address`. A closed link is replaced at once if it had worked, or else after `RETRY_MS`. */
  #use(address: NodeAddress, isTracked: boolean): ProbeLink {
    const { runningMs } = this.#context.loop;
    const links = isTracked ? this.#tracked : this.#untracked;
    let link = links.get(address);
    const isDue = link?.hasWorked === true || runningMs - (link?.openedMs ?? 0) >= RETRY_MS;
    if (link === undefined || (link.connection === null && isDue)) {
      link = new ProbeLink(this.#context, address, isTracked ? this.#onChange : null);
      links.set(address, link);
    }
    link.usedMs = runningMs;
    return link;
  }
}

/** A dedicated connection, because another proxy runs nothing else on it during a probe. It never reconnects. */
class ProbeLink implements DedicatedConnectionHolder {
  readonly isBlocking = false;
  /** When the link was created, in `loop.runningMs` time. */
  readonly openedMs: number;
  /** When the link was last needed, in `loop.runningMs` time. */
  usedMs = 0;
  /** True once the server has accepted CLIENT TRACKING or, on a link without it, a probe. */
  hasWorked = false;
  readonly #context: ProxyContext;
  readonly #onChange: ChangeListener | null;
  #reservation: DedicatedConnection | null;
  /** The last probe of each list of keys, until it has a result. */
  readonly #probes = new Map<string, { isSent: boolean; readonly states: Promise<string> }>();

  /** @param onChange Turns tracking on. */
  constructor(context: ProxyContext, address: NodeAddress, onChange: ChangeListener | null) {
    this.#context = context;
    this.#onChange = onChange;
    this.openedMs = context.loop.runningMs;
    // Invalidations are pushes, which need RESP3. Only database 0 has keys on several servers.
    this.#reservation = context.dedicated.acquire(address, onChange === null ? 2 : 3, 0, this);
    const { connection } = this;
    if (connection === null || onChange === null) return;
    const onFrame = (frame: Buffer): void => {
      const payload = parseInvalidation(frame);
      if (payload !== null) onChange(isAllKeys(payload) ? null : readNames(Buffer.from(payload)));
    };
    connection.setPushHandler(new PushFrames(context.options.outputBytesMax, onFrame));
    sendTextCommand(connection, ['CLIENT', 'TRACKING', 'ON'], (text) => {
      if (text === '+OK') this.hasWorked = true;
      else this.close();
    });
  }

  /** `null` once the link is closed, or if no connection was available. */
  get connection(): BackendConnection | null {
    return this.#reservation?.connection ?? null;
  }

  /**
   * See `probeKeys`. Those who ask for the same keys during a probe share the next one. Otherwise workers that arrive
   * together would make each other's probes late, and then poll each key.
   */
  probe(keys: readonly Buffer[]): Promise<string> {
    const name = keys.map((key) => `${key.length}:${key.toString('latin1')}`).join('');
    const last = this.#probes.get(name);
    if (last?.isSent === false) return last.states;
    const { promise: states, resolve } = Promise.withResolvers<string>();
    const probe = { isSent: false, states };
    const send = async (): Promise<string> => {
      const { connection } = this;
      probe.isSent = true;
      const found = connection && (await probeKeys(connection, keys));
      if (this.#probes.get(name) === probe) this.#probes.delete(name);
      return found ?? KEY_STATE.UNKNOWN.repeat(keys.length);
    };
    this.#probes.set(name, probe);
    resolve(last ? last.states.then(send) : send());
    return states;
  }

  close(): void {
    const reservation = this.#reservation;
    if (reservation === null) return;
    this.onLost();
    this.#context.dedicated.drop(reservation);
  }

  /** Called when the connection ends. Its tracking ends with it, so any key may change unreported. */
  onLost(): void {
    this.#reservation = null;
    if (this.hasWorked) this.#onChange?.(null);
  }

  /** The former owner of a slot does not report changes on the new one. */
  onTableChange(): void {
    this.#onChange?.(null);
  }
}

function readNames(payload: Buffer): readonly string[] {
  return splitElements(payload).map((key) => getBulkPayload(key).toString('latin1'));
}
