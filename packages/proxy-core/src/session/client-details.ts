// What a client says about itself, and what follows from its library.

/** How a client library deviates from what the proxy assumes of an unknown one. */
export interface LibraryQuirks {
  /** It follows `MOVING` safely. Others ask for it too: node-redis 6 never reconnects once it has moved. */
  readonly followsMoving?: true;
  /** Of the address in `MOVING`, it takes only the host, and keeps its port. */
  readonly keepsPort?: true;
  /** It selects its configured database after it has asked for maintenance notifications, not before. */
  readonly selectsLate?: true;
  /** After SMIGRATED, it reloads its slot map once, from any proxy. If that one is behind, only MOVED corrects it. */
  readonly needsRedirects?: true;
  /** It reads its socket continuously, so that it handles a push as soon as that arrives. */
  readonly isEventDriven?: true;
}

const NO_QUIRKS: LibraryQuirks = {};
const QUIRKS: ReadonlyMap<string, LibraryQuirks> = new Map<string, LibraryQuirks>([
  ['go-redis', { followsMoving: true, needsRedirects: true }],
  ['node-redis', { isEventDriven: true }],
  ['redis-py', { followsMoving: true, keepsPort: true, selectsLate: true }],
]);

export class ClientDetails {
  /** Set by CLIENT SETNAME. */
  name = '';
  libraryVersion = '';
  /** What the client has declared with CLIENT CAPA, as letters. It only serves as a filter for CLIENT LIST and KILL. */
  capabilities = '';
  /** Set by CLIENT NO-EVICT, which exempts the client from `maxmemory-clients`. */
  isNoEvict = false;
  #libraryName = '';
  #quirks = NO_QUIRKS;

  get libraryName(): string {
    return this.#libraryName;
  }

  /** A framework may add its own name in parentheses. */
  set libraryName(name: string) {
    this.#libraryName = name;
    this.#quirks = QUIRKS.get(name.split('(', 1).join('')) ?? NO_QUIRKS;
  }

  get quirks(): LibraryQuirks {
    return this.#quirks;
  }

  /** As in Redis, the library outlasts RESET. */
  reset(): void {
    this.name = '';
    this.isNoEvict = false;
  }
}
