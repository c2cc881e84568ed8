import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CommandPiece } from './resend-rules.ts';
import { NeededKeys, sentForm } from './needed-keys.ts';
import type { ArrivingKeys } from '../event-loop/arriving-keys.ts';

interface Gated {
  readonly bytes: Buffer;
  readonly count: number;
  readonly lostAtMs: number;
  /** What the server gets; null: keys are awaited. */
  sent: Buffer | null;
}

interface Outlet {
  /** Comes before commands that have waited are sent. It may break the connection, as the lease may be over by now. */
  readonly check: (size: number) => void;
  readonly send: (bytes: Buffer, count: number, lostAtMs: number) => void;
}

/**
 * Keeps the commands of one connection, in their order, until their keys have come from a source of undermoon 0.6. It
 * is the last step before the server, so no kind of command has a way around it.
 */
export class KeyGate {
  /** How many commands wait, and how long they are. */
  count = 0;
  bytes = 0;
  readonly #server: NodeAddress;
  readonly #outlet: Outlet;
  readonly #needed = new NeededKeys();
  /** Oldest first. */
  readonly #waiting = new Set<Gated>();

  constructor(server: NodeAddress, outlet: Outlet) {
    this.#server = server;
    this.#outlet = outlet;
  }

  /** The bytes are copied. `arriving`: null if they only have to stay behind the others. */
  add(view: Buffer, count: number, lostAtMs: number, arriving: ArrivingKeys | null): void {
    const bytes = Buffer.from(view);
    const gated: Gated = { bytes, count, lostAtMs, sent: null };
    this.#waiting.add(gated);
    this.count += count;
    this.bytes += bytes.length;
    if (arriving === null) return this.#open(gated, bytes);
    const commands = this.#needed.read(bytes, (key) => arriving.isMissing(this.#server, key));
    const missing = commands.flatMap(({ keys }) => keys);
    if (missing.length === 0) return this.#open(gated, sentForm(commands, true));
    arriving.fetch(this.#server, missing, (haveArrived) => {
      if (this.#waiting.has(gated)) this.#outlet.check(this.bytes);
      this.#open(gated, sentForm(commands, haveArrived));
    });
  }

  /** The connection broke, which is the end of this gate. Returns what waited here. */
  takeAll(): readonly CommandPiece[] {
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
      this.#outlet.send(first.sent, first.count, first.lostAtMs);
    }
  }
}
