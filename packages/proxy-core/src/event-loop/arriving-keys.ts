import type { NodeAddress } from '@undermoon/cluster-meta';
import { hasSlot, keySlot } from '@undermoon/slots';
import type { SharedServer } from '../routing/routing-table.ts';

/** Beyond this the names of all keys that have arrived are forgotten, and asked for again. */
const KNOWN_BYTES_MAX = 8_388_608;
const ENTRY_BYTES = 64;

/** Sends a command to the control side. */
type Ask = (words: readonly (string | Buffer)[], take: (reply: Buffer) => void) => void;

/** What one event loop knows, under one routing table, about keys that are on their way from proxies of 0.6. */
export class ArrivingKeys {
  readonly #shared: readonly SharedServer[];
  readonly #ask: Ask;
  readonly #known = new Set<string>();
  #knownBytes = 0;

  constructor(shared: readonly SharedServer[], ask: Ask) {
    this.#shared = shared;
    this.#ask = ask;
  }

  isShared(server: NodeAddress): boolean {
    return this.#shared.some(({ address }) => address === server);
  }

  isForeign(server: NodeAddress): boolean {
    return this.#shared.some(({ address, isForeign }) => isForeign && address === server);
  }

  /** Whether the source may still have this key. */
  isMissing(server: NodeAddress, key: Buffer): boolean {
    const slot = keySlot(key, 0, key.length);
    const isArriving = this.#shared.some(
      ({ address, arriving }) => address === server && hasSlot(arriving, slot),
    );
    return isArriving && !this.#known.has(key.toString('latin1'));
  }

  /** `take` hears in a later turn whether the source has none of them any more. */
  fetch(server: NodeAddress, keys: readonly Buffer[], take: (haveArrived: boolean) => void): void {
    this.#ask(['UMCTL', 'FETCH', server, ...keys], (reply) => {
      const haveArrived = reply.toString('latin1', 0, 3) === '+OK';
      if (haveArrived) for (const key of keys) this.#note(key);
      take(haveArrived);
    });
  }

  #note(key: Buffer): void {
    this.#knownBytes += key.length + ENTRY_BYTES;
    if (this.#knownBytes <= KNOWN_BYTES_MAX) this.#known.add(key.toString('latin1'));
    else {
      this.#known.clear();
      this.#knownBytes = 0;
    }
  }
}
