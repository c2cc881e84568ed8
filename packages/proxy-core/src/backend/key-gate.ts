import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CommandBatch } from './resend-rules.ts';
import { NeededKeys, encodeGatedCommands } from './needed-keys.ts';
import type { ArrivingKeys } from '../event-loop/arriving-keys.ts';

interface Gated {
  readonly bytes: Buffer;
  readonly count: number;
  readonly lostAtMs: number;
  /** The bytes to send, or `null` while keys are still being fetched. */
  sent: Buffer | null;
}

type Send = (bytes: Buffer, count: number, lostAtMs: number) => void;

/**
 * Delays the commands of one connection, in order, until their keys have arrived from an undermoon 0.6 source. This
 * is the last step before the socket, so no command can bypass it.
 */
export class KeyGate {
  /** Number and total size of the waiting commands. */
  count = 0;
  bytes = 0;
  readonly #server: NodeAddress;
  readonly #send: Send;
  readonly #needed = new NeededKeys();
  /** Oldest first. */
  readonly #waiting = new Set<Gated>();

  constructor(server: NodeAddress, send: Send) {
    this.#server = server;
    this.#send = send;
  }

  /** Copies and enqueues commands. If `arriving` is `null`, they wait only for the commands ahead of them. */
  add(view: Buffer, count: number, lostAtMs: number, arriving: ArrivingKeys | null): void {
    const bytes = Buffer.from(view);
    const gated: Gated = { bytes, count, lostAtMs, sent: null };
    this.#waiting.add(gated);
    this.count += count;
    this.bytes += bytes.length;
    if (arriving === null) return this.#open(gated, bytes);
    const commands = this.#needed.read(bytes, (key) => arriving.isMissing(this.#server, key));
    const missing = commands.flatMap(({ keys }) => keys);
    if (missing.length === 0) return this.#open(gated, encodeGatedCommands(commands, true));
    arriving.fetch(this.#server, missing, (haveArrived) => {
      this.#open(gated, encodeGatedCommands(commands, haveArrived));
    });
  }

  /** Removes and returns the waiting commands after a connection loss. The gate must not be used afterwards. */
  takeAll(): readonly CommandBatch[] {
    const unsent = [...this.#waiting].map(({ bytes, lostAtMs }) => {
      return { bytes, sentBytes: 0, lostAtMs, wasSent: lostAtMs >= 0 };
    });
    this.#waiting.clear();
    return unsent;
  }

  #open(gated: Gated, sent: Buffer): void {
    gated.sent = sent;
    for (const first of this.#waiting) {
      if (first.sent === null) return;
      this.#waiting.delete(first);
      this.count -= first.count;
      this.bytes -= first.bytes.length;
      this.#send(first.sent, first.count, first.lostAtMs);
    }
  }
}
