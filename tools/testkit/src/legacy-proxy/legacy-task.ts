import { setTimeout as sleep } from 'node:timers/promises';
import { type RespValue, getReplyText } from '@undermoon/resp';
import { getBulkStrings, errorReply, LegacyLinks } from './legacy-links.ts';
import { covers, computeSlot, type TaggedSlots } from './legacy-metadata.ts';

export type LegacyState =
  | 'PRE_CHECK'
  | 'PRE_BLOCKING'
  | 'PRE_SWITCH'
  | 'SCANNING'
  | 'FINAL_SWITCH'
  | 'SWITCH_COMMITTED';

export interface LegacyScanOptions {
  /** `migration_scan_count`. Default 16. */
  readonly scanCount?: number;
  /** `migration_scan_interval`. After every 11 pages the scan sleeps ten times this long, up to 10 ms. Default 500. */
  readonly scanIntervalUs?: number;
  /** Awaited before each SCAN page. */
  readonly beforePage?: () => Promise<void>;
  /** Awaited after `keys` are read from the source and before they are restored. */
  readonly beforeRestore?: (keys: readonly Buffer[]) => Promise<void>;
}

export const OK: RespValue = { type: 'simple', value: 'OK' };
const BLOCKING_MS_MAX = 10_000;
/**
 * Commands for which the destination first sends UMSYNC to the source. As in 0.6.2, GETDEL, LMOVE and others are
 * missing.
 */
const DELETING =
  /^(?:DEL|UNLINK|EVAL(?:SHA)?|P?EXPIRE(?:AT)?|HDEL|[LRS]POP|RPOPLPUSH|[LSZ]REM|LTRIM|S?MOVE|RENAME(?:NX)?|ZPOPM..|ZREMRANGEBY.*)$/;

/** The source or destination side of an `mgr-0.2` migration. Its state is not persisted. */
export class LegacyTask {
  state: LegacyState = 'PRE_CHECK';
  /** Blocks commands for the source server until it resolves. `null` when commands are not blocked. */
  window: Promise<void> | null = null;
  readonly slots: TaggedSlots;
  readonly source: { readonly proxy: string; readonly node: string };
  readonly destination: { readonly proxy: string; readonly node: string };
  /** The task description that INFOMGR returns. */
  readonly name: string;
  readonly #options: LegacyScanOptions;
  readonly #links = new LegacyLinks();
  readonly #locks = new Map<string, Promise<unknown>>();
  #isStopped = false;
  #isOver = false;
  #onExpired = (): void => undefined;

  constructor(cluster: string, slots: TaggedSlots, options: LegacyScanOptions) {
    const [, srcProxy = '', srcNode = '', dstProxy = '', dstNode = ''] = slots.meta;
    this.slots = slots;
    this.source = { proxy: srcProxy, node: srcNode };
    this.destination = { proxy: dstProxy, node: dstNode };
    this.name = [cluster, slots.tag, slots.list, ...slots.meta].join(' ');
    this.#options = options;
  }

  /** Runs the source side. `drain` resolves once the source server has replied to all client commands. */
  async give(drain: () => Promise<unknown>): Promise<void> {
    const expired = new Promise<void>((resolve) => {
      this.#onExpired = resolve;
    });
    await Promise.race([this.#migrate(drain), expired]);
    if (await this.#retryUntilAccepted('FINALSWITCH', 1, () => this.#isStopped))
      this.state = 'SWITCH_COMMITTED';
  }

  /** Simulates the expiry of `migration_max_migration_time`. */
  expire(): void {
    this.#isOver = true;
    this.#onExpired();
  }

  stop(): void {
    this.#isStopped = true;
    this.expire();
    this.#links.close();
  }

  /** Handles UMSYNC, which is accepted in every state. */
  async sync(key: Buffer): Promise<RespValue> {
    return (await this.#locked([key], () => this.#move([key])))
      ? OK
      : errorReply('failed to delete keys');
  }

  /** Pulls a key to the destination before a command runs. Returns false on failure. */
  fetch(command: string, key: Buffer): Promise<boolean> {
    return this.#locked([key], async () => {
      if (DELETING.test(command)) {
        const reply = await this.#links.send(this.source.proxy, ['UMSYNC', key]);
        return reply.type !== 'error' || reply.value === 'MIGRATION_TASK_NOT_FOUND';
      }
      const found = await this.#links.send(this.destination.node, ['EXISTS', key]);
      return getReplyText(found) === '1' || this.#move([key]);
    });
  }

  async #migrate(drain: () => Promise<unknown>): Promise<void> {
    if (!(await this.#retryUntilAccepted('PRECHECK', 10, () => this.#isOver))) return;
    this.window = this.#switch(drain);
    await this.window;
    await this.#scan();
    if (!this.#isOver) this.state = 'FINAL_SWITCH';
  }

  async #switch(drain: () => Promise<unknown>): Promise<void> {
    const until = performance.now() + BLOCKING_MS_MAX;
    this.state = 'PRE_BLOCKING';
    await drain();
    this.state = 'PRE_SWITCH';
    const isLate = (): boolean => this.#isOver || performance.now() > until;
    if (await this.#retryUntilAccepted('PRESWITCH', 1, isLate)) this.state = 'SCANNING';
    this.window = null;
  }

  async #retryUntilAccepted(
    verb: string,
    pauseMs: number,
    isOver: () => boolean,
  ): Promise<boolean> {
    const { proxy } = this.destination;
    await this.#links.send(proxy, ['PING']);
    while (!isOver()) {
      const reply = await this.#links.send(proxy, [
        'UMCTL',
        verb,
        'mgr-0.2',
        ...this.name.split(' '),
      ]);
      if (reply.type !== 'error') return true;
      await sleep(pauseMs);
    }
    return false;
  }

  async #scan(): Promise<void> {
    const { scanCount = 16, scanIntervalUs = 500, beforePage, beforeRestore } = this.#options;
    let cursor = '0';
    for (let pages = 1; ; pages++) {
      await beforePage?.();
      if (this.#isOver) return;
      const page = await this.#links.send(this.source.node, [
        'SCAN',
        cursor,
        'COUNT',
        `${scanCount}`,
      ]);
      const [next, listed] = page.type === 'array' ? page.items : [];
      const keys = getBulkStrings(listed).filter((key) => covers(this.slots, computeSlot(key)));
      if (next !== undefined && (await this.#locked(keys, () => this.#move(keys, beforeRestore)))) {
        cursor = getReplyText(next) ?? '0';
        if (cursor === '0') return;
      }
      if (pages % 11 === 0 && scanIntervalUs > 0) await sleep(Math.min(scanIntervalUs / 100, 10));
    }
  }

  async #locked(keys: readonly Buffer[], work: () => Promise<boolean>): Promise<boolean> {
    const names = keys.map((key) => key.toString('latin1'));
    const done = Promise.all(names.flatMap((name) => this.#locks.get(name) ?? [])).then(work);
    for (const name of names) this.#locks.set(name, done);
    const isDone = await done;
    for (const name of names) if (this.#locks.get(name) === done) this.#locks.delete(name);
    return isDone;
  }

  /**
   * Transfers keys. A key that already exists on the destination is not overwritten, but is still deleted from the
   * source.
   */
  async #move(
    keys: readonly Buffer[],
    between?: LegacyScanOptions['beforeRestore'],
  ): Promise<boolean> {
    const links = this.#links;
    const { node } = this.source;
    const read = await Promise.all(
      keys.flatMap((key) => [links.send(node, ['PTTL', key]), links.send(node, ['DUMP', key])]),
    );
    if (read.some(({ type }) => type === 'error')) return false;
    const restores = keys.flatMap((key, i) => {
      const [ttl, dump] = [read[2 * i], read[2 * i + 1]];
      if (ttl === undefined || dump?.type !== 'bulk' || getReplyText(ttl) === '-2') return [];
      return [['RESTORE', key, `${Math.max(0, Number(getReplyText(ttl)))}`, dump.value]];
    });
    if (restores.length === 0) return true;
    await between?.(keys);
    while (!this.#isStopped) {
      const written = await Promise.all(
        restores.map((args) => links.send(this.destination.node, args)),
      );
      if (written.every((reply) => reply.type !== 'error' || reply.value.startsWith('BUSYKEY'))) {
        return (await links.send(node, ['DEL', ...keys])).type !== 'error';
      }
      await sleep(1);
    }
    return false;
  }
}
