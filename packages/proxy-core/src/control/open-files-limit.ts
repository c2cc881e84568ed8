/** The options of a proxy that decide how many files it opens. */
export interface FileUse {
  readonly clientsMax: number;
  readonly dedicatedConnectionsMax: number;
  readonly backendConnNum: number;
  readonly backendConnNumLarge: number;
}

/** For the runtime, the ports, connections that are refused, and a reserve. */
const OWN_FILES = 64;
/** The connections to two servers, each for RESP2 and RESP3, and as many to other proxies. */
const BACKEND_SETS = 8;
/** The share of the remaining files for clients that need a connection to a server of their own. */
const DEDICATED_SHARE = 1 / 4;

/**
 * Lowers the numbers of clients and of their own connections if the process may open only `openFilesMax` files.
 * Otherwise clients could take all files, and none would be left for connections to the Redis servers.
 */
export function fitOpenFiles(
  use: FileUse,
  openFilesMax: number,
): Pick<FileUse, 'clientsMax' | 'dedicatedConnectionsMax'> {
  const lanes = Math.max(use.backendConnNum, use.backendConnNumLarge);
  const room = Math.max(2, openFilesMax - OWN_FILES - BACKEND_SETS * lanes);
  const dedicatedRoom = Math.max(1, Math.floor(room * DEDICATED_SHARE));
  const dedicatedConnectionsMax = Math.min(use.dedicatedConnectionsMax, dedicatedRoom);
  const clientsMax = Math.min(use.clientsMax, room - dedicatedConnectionsMax);
  return { clientsMax, dedicatedConnectionsMax };
}

/** Reads the number in `/proc/self/limits`; Infinity: there is none. */
export function parseOpenFilesMax(text: string): number {
  const [, digits] = /^Max open files +(\d+) /m.exec(text) ?? [];
  return digits === undefined ? Number.POSITIVE_INFINITY : Number(digits);
}
