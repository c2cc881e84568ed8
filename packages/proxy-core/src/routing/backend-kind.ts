/** The capabilities of one kind of backend. Code checks the capability that it depends on, never the kind. */
export interface BackendKind {
  /** It replies with a redirect to a command for a slot that it does not serve. */
  readonly redirects: boolean;
  /**
   * It also turns single commands away while it serves their slot (ASK, TRYAGAIN, CLUSTERDOWN, LOADING), so it may
   * execute the commands behind a redirected one.
   */
  readonly redirectsPerCommand: boolean;
  /** The keys of a command, or of MULTI … EXEC, must be in one slot. */
  readonly isSingleSlot: boolean;
  /**
   * It is another undermoon proxy. So it accepts UMCTL, and with that multi-slot transactions. It also times and counts
   * the commands that it runs.
   */
  readonly isProxy: boolean;
  /** It takes and returns uncompressed values, even if the cluster uses compression. */
  readonly decompressesValues: boolean;
  /** It guards scripts, and confines them to the user that the connection acts for. Otherwise this proxy must do so. */
  readonly confinesScripts: boolean;
  /** It replies to a handshake or PING even while a command is slow, so a timeout means that it is down. */
  readonly isAlwaysResponsive: boolean;
  /** It may be used only while the control plane permits it. */
  readonly needsPermit: boolean;
  /** Its subscribers also get the messages that are published on the other backends. */
  readonly sharesMessages: boolean;
  /** It gets only reads, and its master runs those that it rejects or does not answer. */
  readonly fallsBackToMaster: boolean;
}

const SERVER: BackendKind = {
  redirects: false,
  redirectsPerCommand: false,
  isSingleSlot: false,
  isProxy: false,
  decompressesValues: false,
  confinesScripts: false,
  isAlwaysResponsive: false,
  needsPermit: true,
  sharesMessages: false,
  fallsBackToMaster: false,
};

const PROXY: BackendKind = {
  ...SERVER,
  redirects: true,
  isSingleSlot: true,
  isProxy: true,
  decompressesValues: true,
  confinesScripts: true,
  isAlwaysResponsive: true,
  needsPermit: false,
};

/** The kinds of Redis server: without cluster mode, or a master of a Redis Cluster. */
export type ServerKindName = 'server' | 'clusterNode';

export const BACKEND_KINDS: Readonly<
  Record<ServerKindName | 'readReplica' | 'proxy' | 'readProxy', BackendKind>
> = {
  server: SERVER,
  clusterNode: {
    ...SERVER,
    redirects: true,
    redirectsPerCommand: true,
    isSingleSlot: true,
    needsPermit: false,
    sharesMessages: true,
  },
  readReplica: { ...SERVER, redirects: true, needsPermit: false, fallsBackToMaster: true },
  proxy: PROXY,
  // A read does not wait for a replica's failover, because the master can run it.
  readProxy: { ...PROXY, isAlwaysResponsive: false, fallsBackToMaster: true },
};

/** The part of a routing table that determines the kinds of its backends. */
export interface BackendKinds {
  /** The kind of the Redis servers in `localNodes`. */
  readonly serverKind: ServerKindName;
  /** Entries of `localNodes` from this index on are other proxies. See `buildForwardingTable`. */
  readonly peerStart: number;
}

/** Returns the kind of the backend with the index `target`. */
export function getBackendKind(table: BackendKinds, target: number): BackendKind {
  return target >= table.peerStart ? BACKEND_KINDS.proxy : getServerKind(table);
}

/** Returns the kind of a routing table's Redis servers. */
export function getServerKind({ serverKind }: BackendKinds): BackendKind {
  // A lookup by name would be megamorphic, and this runs for many commands.
  return serverKind === 'server' ? SERVER : BACKEND_KINDS.clusterNode;
}
