/** Size limits for UMCTL metadata. */
export interface UmctlLimits {
  /** Maximum number of arguments in a command or an INFOMGR element. */
  readonly argsMax: number;
  /** Maximum decompressed size of a COMPRESS payload. Its base64 text may be at most twice as long. */
  readonly inflatedBytesMax: number;
  /** Maximum number of addresses per SETCLUSTER section, and of peers per SETREPL. */
  readonly nodesMax: number;
}

/**
 * Large enough for a separate item per slot on both sides of a migration (16 arguments and 1,024 bytes for each of
 * the 16,384 slots).
 */
export const DEFAULT_UMCTL_LIMITS: UmctlLimits = {
  argsMax: 16 * 16_384,
  inflatedBytesMax: 16 * 1024 * 1024,
  nodesMax: 10_000,
};
