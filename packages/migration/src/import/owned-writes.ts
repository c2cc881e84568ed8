import { Buffer } from 'node:buffer';
import { encodeFrame } from '../ordering/command-rewrites.ts';
import type { DestinationWriter } from '../destination/destination-writer.ts';
import { getCommandName } from '../protocol/error-replies.ts';
import type { KeyOwner, KeyWrite } from './key-owners.ts';
import type { RecopyQueue } from '../ordering/recopy-queue.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { ServerLink } from '../protocol/server-link.ts';

const SCAN_COUNT = '1000';
const QUEUED_KEYS_MAX = 20_000;

/** Limits the writes of one transfer attempt to the keys that its `KeyOwner` admits. */
export class OwnedWrites {
  /** True until the keys that only an earlier attempt or import has written are deleted. */
  hasStaleKeys: boolean;
  readonly #owner: KeyOwner;
  #isSweeping = false;

  constructor(owner: KeyOwner, isRestart: boolean) {
    this.#owner = owner;
    this.hasStaleKeys = isRestart || owner.hasInherited;
    if (isRestart) owner.restart();
  }

  get isBlockingOthers(): boolean {
    return this.#owner.isBlockingOthers;
  }

  /** Returns keys that the owner must copy again, in any slot, as far as the queue has room for them. */
  takeRequested(recopies: RecopyQueue): readonly string[] {
    const { requested } = this.#owner;
    const keys: string[] = [];
    for (const key of requested) {
      if (recopies.waitingCount + keys.length >= QUEUED_KEYS_MAX) break;
      keys.push(key);
      requested.delete(key);
    }
    return keys;
  }

  admit(key: string, write: KeyWrite): boolean {
    return this.#owner.admit(key, write) === 'write';
  }

  /** Returns `null` if a command of the source may be replayed, or else the keys to copy again instead. */
  admitCommand(frame: Buffer, keys: readonly string[]): readonly string[] | null {
    const isDeletion = /^(?:DEL|UNLINK)$/.test(getCommandName(frame));
    const write = isDeletion ? 'delete' : keys.length > 1 ? 'mention' : 'change';
    const decisions = keys.map((key) => this.#owner.admit(key, write));
    if (decisions.every((decision) => decision === 'write')) return null;
    return keys.filter((_, i) => decisions[i] !== 'skip');
  }

  /** Call this when no write is in flight. The key of a failed write is in `recopies`. */
  release(recopies: RecopyQueue): void {
    this.#owner.release((key) => recopies.has(key));
  }

  /**
   * Deletes the keys that the source has lost since an earlier attempt wrote them. Call this once the source has been
   * scanned: by then, each key that it still has was written again or is in `recopies`.
   */
  async deleteStaleKeys(
    link: ServerLink,
    writer: DestinationWriter,
    recopies: RecopyQueue,
    isEnded: () => boolean,
  ): Promise<boolean> {
    if (this.#isSweeping) return false;
    this.#isSweeping = true;
    let cursor = '0';
    do {
      const page = await link.call(['SCAN', cursor, 'COUNT', SCAN_COUNT]);
      if (isEnded()) return false;
      const reply = new ReplyReader(Buffer.from(`${page}\r\n`, 'latin1'), 0);
      reply.header();
      cursor = reply.text();
      const keys = Array.from({ length: reply.header() }, () => reply.text())
        .filter((key) => this.#owner.isStale(key))
        .filter((key) => !recopies.has(key) && this.admit(key, 'delete'));
      if (keys.length > 0) writer.forward(encodeFrame(['UNLINK', ...keys]), keys, false);
    } while (cursor !== '0');
    this.hasStaleKeys = false;
    return true;
  }
}
