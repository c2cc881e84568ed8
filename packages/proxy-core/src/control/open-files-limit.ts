// Divides the process's file descriptors among the kinds of connection. open-files.ts reads the actual limit.

/** The options that determine how many file descriptors a proxy needs. */
export interface FileUse {
  readonly clientsMax: number;
  /** The file descriptors for incoming connections and for backend connections that are reserved for one client. */
  readonly connectionFilesMax: number;
  /** The number of shared connections to each server: normally, and while pipelined requests are large. */
  readonly backendConnNum: number;
  readonly backendConnNumLarge: number;
}

/** File descriptors reserved for the runtime, the listeners and connections that are being rejected. */
const RESERVED_FILES = 64;
/** Connection pools to budget for: two servers with RESP2 and RESP3 each, and as many for other proxies. */
const BACKEND_POOLS = 8;
/** The connections of a server's health checks and leases. */
const SERVER_CONTROL_FILES = 4;
/** The share of the remaining file descriptors that clients may take. See also `connection-budget.ts`. */
const CLIENT_SHARE = 5 / 8;

/**
 * Lowers the connection limits to fit `openFilesMax`. Otherwise clients could use up all file
 * descriptors and leave none for backend and control connections.
 */
export function fitOpenFiles(
  use: FileUse,
  openFilesMax: number,
): Pick<FileUse, 'clientsMax' | 'connectionFilesMax'> {
  const available = Math.max(2, openFilesMax - RESERVED_FILES - BACKEND_POOLS * getPoolSize(use));
  return {
    clientsMax: Math.min(use.clientsMax, Math.floor(available * CLIENT_SHARE)),
    connectionFilesMax: Math.min(use.connectionFilesMax, available),
  };
}

/**
 * Returns the file descriptors to set aside for the servers beyond the two that `fitOpenFiles` budgets for. Pools fill
 * on demand, so that is at most half of `connectionFilesMax`.
 */
export function countServerFiles(use: FileUse, serverCount: number): number {
  // Each server has two pools, for RESP2 and RESP3.
  const files = Math.max(0, serverCount - 2) * (2 * getPoolSize(use) + SERVER_CONTROL_FILES);
  return Math.min(files, Math.floor(use.connectionFilesMax / 2));
}

function getPoolSize({ backendConnNum, backendConnNumLarge }: FileUse): number {
  return Math.max(backendConnNum, backendConnNumLarge);
}

/** Parses the open file limit from the contents of `/proc/self/limits`. Returns `Infinity` if there is none. */
export function parseOpenFilesMax(text: string): number {
  const [, digits] = /^Max open files +(\d+) /m.exec(text) ?? [];
  return digits === undefined ? Number.POSITIVE_INFINITY : Number(digits);
}
