import { setTimeout as sleep } from 'node:timers/promises';
import { type RespValue, textOf } from '@undermoon/resp';
import { bulksOf, errorOf, OldLinks } from './old-links.ts';
import { covers, slotOf, type TaggedSlots } from './old-metadata.ts';

export type OldState =
  | 'PRE_CHECK'
  | 'PRE_BLOCKING'
  | 'PRE_SWITCH'
  | 'SCANNING'
  | 'FINAL_SWITCH'
  | 'SWITCH_COMMITTED';

export interface OldScanOptions {
  /** `migration_scan_count`. Default 16. */
  readonly scanCount?: number;
  /** `migration_scan_interval`: after 11 pages the scan rests ten times as long, at most 10 ms. Default 500. */
  readonly scanIntervalUs?: number;
  /** The scan waits for it before it lists a page. */
  readonly beforePage?: () => Promise<void>;
  /** The scan waits for it when it has read these keys, and has not written them yet. */
  readonly beforeRestore?: (keys: readonly Buffer[]) => Promise<void>;
}

export const OK: RespValue = { type: 'simple', value: 'OK' };
const BLOCKING_MS_MAX = 10_000;
/** Only before these a destination has the source move the key. GETDEL, LMOVE and others are missing, as in 0.6.2. */
const DELETING =
  /^(?:DEL|UNLINK|EVAL(?:SHA)?|P?EXPIRE(?:AT)?|HDEL|[LRS]POP|RPOPLPUSH|[LSZ]REM|LTRIM|S?MOVE|RENAME(?:NX)?|ZPOPM..|ZREMRANGEBY.*)$/;

/** One end of a move by `mgr-0.2`. It remembers nothing beyond its process. */
export class OldTask {
  state: OldState = 'PRE_CHECK';
  /** Commands for the source's server wait for it; null: they do not wait. */
  window: Promise<void> | null = null;
  readonly slots: TaggedSlots;
  readonly source: { readonly proxy: string; readonly node: string };
  readonly destination: { readonly proxy: string; readonly node: string };
  /** As INFOMGR lists it. */
  readonly name: string;
  readonly #options: OldScanOptions;
  readonly #links = new OldLinks();
  readonly #locks = new Map<string, Promise<unknown>>();
  #isStopped = false;
  #isOver = false;
  #onExpired = (): void => undefined;

  constructor(cluster: string, slots: TaggedSlots, options: OldScanOptions) {
    const [, srcProxy = '', srcNode = '', dstProxy = '', dstNode = ''] = slots.meta;
    this.slots = slots;
    this.source = { proxy: srcProxy, node: srcNode };
    this.destination = { proxy: dstProxy, node: dstNode };
    this.name = [cluster, slots.tag, slots.list, ...slots.meta].join(' ');
    this.#options = options;
  }

  /** Does the work of the source. `drain` resolves when its server has answered all commands of clients. */
  async give(drain: () => Promise<unknown>): Promise<void> {
    const expired = new Promise<void>((resolve) => {
      this.#onExpired = resolve;
    });
    await Promise.race([this.#migrate(drain), expired]);
    if (await this.#insist('FINALSWITCH', 1, () => this.#isStopped))
      this.state = 'SWITCH_COMMITTED';
  }

  /** `migration_max_migration_time` is over. */
  expire(): void {
    this.#isOver = true;
    this.#onExpired();
  }

  stop(): void {
    this.#isStopped = true;
    this.expire();
    this.#links.close();
  }

  /** UMSYNC, which is served in every state. */
  async sync(key: Buffer): Promise<RespValue> {
    return (await this.#locked([key], () => this.#move([key])))
      ? OK
      : errorOf('failed to delete keys');
  }

  /** What a destination does before a command. False: it failed. */
  fetch(command: string, key: Buffer): Promise<boolean> {
    return this.#locked([key], async () => {
      if (DELETING.test(command)) {
        const reply = await this.#links.ask(this.source.proxy, ['UMSYNC', key]);
        return reply.type !== 'error' || reply.value === 'MIGRATION_TASK_NOT_FOUND';
      }
      const found = await this.#links.ask(this.destination.node, ['EXISTS', key]);
      return textOf(found) === '1' || this.#move([key]);
    });
  }

  async #migrate(drain: () => Promise<unknown>): Promise<void> {
    if (!(await this.#insist('PRECHECK', 10, () => this.#isOver))) return;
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
    if (await this.#insist('PRESWITCH', 1, isLate)) this.state = 'SCANNING';
    this.window = null;
  }

  async #insist(verb: string, pauseMs: number, isOver: () => boolean): Promise<boolean> {
    const { proxy } = this.destination;
    await this.#links.ask(proxy, ['PING']);
    while (!isOver()) {
      const reply = await this.#links.ask(proxy, [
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
      const page = await this.#links.ask(this.source.node, [
        'SCAN',
        cursor,
        'COUNT',
        `${scanCount}`,
      ]);
      const [next, listed] = page.type === 'array' ? page.items : [];
      const keys = bulksOf(listed).filter((key) => covers(this.slots, slotOf(key)));
      if (next !== undefined && (await this.#locked(keys, () => this.#move(keys, beforeRestore)))) {
        cursor = textOf(next) ?? '0';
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

  /** A key that the destination has already stays as it is there, and is deleted here all the same. */
  async #move(
    keys: readonly Buffer[],
    between?: OldScanOptions['beforeRestore'],
  ): Promise<boolean> {
    const links = this.#links;
    const { node } = this.source;
    const read = await Promise.all(
      keys.flatMap((key) => [links.ask(node, ['PTTL', key]), links.ask(node, ['DUMP', key])]),
    );
    if (read.some(({ type }) => type === 'error')) return false;
    const restores = keys.flatMap((key, i) => {
      const [ttl, dump] = [read[2 * i], read[2 * i + 1]];
      if (ttl === undefined || dump?.type !== 'bulk' || textOf(ttl) === '-2') return [];
      return [['RESTORE', key, `${Math.max(0, Number(textOf(ttl)))}`, dump.value]];
    });
    if (restores.length === 0) return true;
    await between?.(keys);
    while (!this.#isStopped) {
      const written = await Promise.all(
        restores.map((words) => links.ask(this.destination.node, words)),
      );
      if (written.every((reply) => reply.type !== 'error' || reply.value.startsWith('BUSYKEY'))) {
        return (await links.ask(node, ['DEL', ...keys])).type !== 'error';
      }
      await sleep(1);
    }
    return false;
  }
}
