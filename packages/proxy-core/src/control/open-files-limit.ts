/** The options that determine how many file descriptors a proxy needs. */
export interface FileUse {
  readonly clientsMax: number;
  readonly controlConnectionsMax: number;
  readonly dedicatedConnectionsMax: number;
  /** Set in upstream mode, which has no control port. */
  readonly upstream: object | null;
  readonly backendConnNum: number;
  readonly backendConnNumLarge: number;
}

/** File descriptors reserved for the runtime, the listeners and connections that are being rejected. */
const RESERVED_FILES = 64;
/** Connection pools to budget for: two servers with RESP2 and RESP3 each, and as many for other proxies. */
const BACKEND_POOLS = 8;
/** The share of the remaining file descriptors that goes to dedicated backend connections. */
const DEDICATED_SHARE = 1 / 4;
/** The share that goes to connections to the control port. */
const CONTROL_SHARE = 1 / 8;

/**
 * Lowers the connection limits to fit `openFilesMax`. Otherwise clients could use up all file
 * descriptors and leave none for backend and control connections.
 */
export function fitOpenFiles(
  use: FileUse,
  openFilesMax: number,
): Pick<FileUse, 'clientsMax' | 'controlConnectionsMax' | 'dedicatedConnectionsMax'> {
  const poolSize = Math.max(use.backendConnNum, use.backendConnNumLarge);
  const available = Math.max(2, openFilesMax - RESERVED_FILES - BACKEND_POOLS * poolSize);
  const dedicatedAvailable = Math.max(1, Math.floor(available * DEDICATED_SHARE));
  const dedicatedConnectionsMax = Math.min(use.dedicatedConnectionsMax, dedicatedAvailable);
  const controlAvailable = use.upstream === null ? Math.floor(available * CONTROL_SHARE) : 0;
  const controlConnectionsMax = Math.min(use.controlConnectionsMax, controlAvailable);
  const reserved = dedicatedConnectionsMax + controlConnectionsMax;
  const clientsMax = Math.min(use.clientsMax, available - reserved);
  return { clientsMax, controlConnectionsMax, dedicatedConnectionsMax };
}

/** Parses the open file limit from the contents of `/proc/self/limits`. Returns `Infinity` if there is none. */
export function parseOpenFilesMax(text: string): number {
  const [, digits] = /^Max open files +(\d+) /m.exec(text) ?? [];
  return digits === undefined ? Number.POSITIVE_INFINITY : Number(digits);
}
