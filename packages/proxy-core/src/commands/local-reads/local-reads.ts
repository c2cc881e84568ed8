// Answers reads of the standalone and reader ports from this proxy's own replicas. See docs/design/local-reads.md.
import type { Buffer } from 'node:buffer';
import { lookupCommand } from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { LOCAL_KINDS, READS_FIELDS } from '../../protocol/local-commands.ts';
import type { Client, LocalReading, ProxyContext } from '../../request/context.ts';
import { usesLocalReads } from '../../request/routes.ts';
import { SLOW_PATH } from '../../session/session.ts';
import {
  COMMANDS_PROCESSED,
  LOCAL_READS_MARKED,
  LOCAL_READS_UNAVAILABLE,
} from '../../stats/loop-counters.ts';
import type { CopyOptions } from './copy-connection.ts';
import type { CopyLease } from './copy-lease.ts';
import { LocalCopy } from './local-copy.ts';
import { LocalRead } from './local-read.ts';

/** Why the clients of the reader port take the slow path. */
const READER_MODES = SLOW_PATH.READ_POLICY | SLOW_PATH.ONLY_READS;
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

export class LocalReads implements LocalReading {
  readonly #context: ProxyContext;
  readonly #options: CopyOptions;
  #copies: readonly LocalCopy[] = [];
  /** For each slot, an index into `#copies`, or -1. */
  #slots: Int16Array = new Int16Array(0);

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext, options: CopyOptions) {
    this.#context = context;
    this.#options = options;
  }

  // Cold path: once per routing table.
  /** Follows the context's routing table, and makes this its `localReads` if that allows any. */
  useTable(): void {
    const context = this.#context;
    const { replicas } = context.table;
    // A hook could replace a command after it has been admitted.
    const isOn = usesLocalReads(context) && !context.plugins.hasHooks;
    const used = isOn ? replicas : null;
    const before = this.#copies;
    this.#copies = (used?.nodes ?? []).map((node, index) => {
      const kept = before.find(({ address }) => address === node);
      const copy = kept ?? new LocalCopy(context, node, this.#options);
      copy.slot = used?.slots.indexOf(index) ?? 0;
      return copy;
    });
    this.#slots = used?.slots ?? new Int16Array(0);
    for (const copy of before) if (!this.#copies.includes(copy)) copy.close('');
    context.localReads = used === null ? null : this;
  }

  forward(
    client: Client,
    bytes: Buffer,
    start: number,
    end: number,
    target: number,
    slot: number,
    count: number,
  ): boolean {
    const order = client.session.localReads;
    const index = this.#slots[slot] ?? -1;
    if (!order.isAllowed || index < 0 || target < this.#context.table.peerStart) return false;
    const copy = this.#copies[index]!;
    copy.want();
    if (order.pendingCount === 0 && !this.#mayBegin(client, copy, bytes, start, end, count)) {
      order.isAllowed = false;
      return false;
    }
    const { counters, loop } = this.#context;
    counters[COMMANDS_PROCESSED]! += count;
    for (let at = start, next = 0; at < end; at = next) {
      next = scanner.scan(bytes, at, end);
      const { argStart, argEnd } = scanner;
      const kind = LOCAL_KINDS[lookupCommand(bytes, argStart[0]!, argEnd[0]!) + 1];
      const command = loop.arena.blocks.copy(bytes, at, next);
      const frameStart = argEnd[0]! + 2 - at;
      const keyStart = argStart[1]! - at;
      const keyEnd = argEnd[1]! - at;
      copy.add(
        new LocalRead(client, command, slot, frameStart, keyStart, keyEnd, kind === READS_FIELDS),
      );
    }
    return true;
  }

  /** Checks whether a client without local reads in flight should try these. */
  #mayBegin(
    client: Client,
    copy: LocalCopy,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
  ): boolean {
    const { counters, loop, compression } = this.#context;
    const { session, tracking, tap } = client;
    if ((session.slowPath & ~READER_MODES) !== 0 || (tracking ?? tap ?? compression) !== null)
      return false;
    const lease = loop.runningMs < session.localReads.pausedUntilMs ? null : copy.findLease();
    if (lease !== null && !hasMarkedKey(lease, bytes, start, end)) return true;
    counters[lease === null ? LOCAL_READS_UNAVAILABLE : LOCAL_READS_MARKED]! += count;
    if (lease !== null) copy.hurry();
    return false;
  }

  tick(): void {
    for (let i = 0; i < this.#copies.length; i++) this.#copies[i]!.tick();
  }

  destroy(): void {
    for (const copy of this.#copies) copy.close('');
  }
}

function hasMarkedKey(lease: CopyLease, bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end;) {
    at = scanner.scan(bytes, at, end);
    if (lease.marks.has(lease.hash(bytes, scanner.argStart[1]!, scanner.argEnd[1]!))) return true;
  }
  return false;
}
