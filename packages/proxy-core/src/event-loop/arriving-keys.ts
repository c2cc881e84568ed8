import type { NodeAddress } from '@undermoon/cluster-meta';
import { hasSlot, keySlot } from '@undermoon/slots';
import type { SharedServer } from '../routing/routing-table.ts';

/** When the cache of migrated keys exceeds this size, it is cleared and the keys are fetched again. */
const MAX_CACHE_BYTES = 8_388_608;
const ENTRY_BYTES = 64;

/** Sends a command to the control plane. */
type SendControlCommand = (
  args: readonly (string | Buffer)[],
  callback: (reply: Buffer) => void,
) => void;

/**
 * Tracks which keys have been migrated from undermoon 0.6 proxies. There is one instance per event loop and routing
 * table.
 */
export class ArrivingKeys {
  readonly #shared: readonly SharedServer[];
  readonly #send: SendControlCommand;
  readonly #migrated = new Set<string>();
  #migratedBytes = 0;

  constructor(shared: readonly SharedServer[], send: SendControlCommand) {
    this.#shared = shared;
    this.#send = send;
  }

  isShared(server: NodeAddress): boolean {
    return this.#shared.some(({ address }) => address === server);
  }

  isForeign(server: NodeAddress): boolean {
    return this.#shared.some(({ address, isForeign }) => isForeign && address === server);
  }

  /** Checks whether the source may still have this key. */
  isMissing(server: NodeAddress, key: Buffer): boolean {
    const slot = keySlot(key, 0, key.length);
    const isArriving = this.#shared.some(
      ({ address, arriving }) => address === server && hasSlot(arriving, slot),
    );
    return isArriving && !this.#migrated.has(key.toString('latin1'));
  }

  /** Fetches keys from the source. `callback` is called asynchronously, with `true` if none of them remains there. */
  fetch(
    server: NodeAddress,
    keys: readonly Buffer[],
    callback: (haveArrived: boolean) => void,
  ): void {
    this.#send(['UMCTL', 'FETCH', server, ...keys], (reply) => {
      const haveArrived = reply.toString('latin1', 0, 3) === '+OK';
      if (haveArrived) for (const key of keys) this.#remember(key);
      callback(haveArrived);
    });
  }

  #remember(key: Buffer): void {
    this.#migratedBytes += key.length + ENTRY_BYTES;
    if (this.#migratedBytes <= MAX_CACHE_BYTES) this.#migrated.add(key.toString('latin1'));
    else {
      this.#migrated.clear();
      this.#migratedBytes = 0;
    }
  }
}
