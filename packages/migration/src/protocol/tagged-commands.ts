/**
 * Spellings that tell a reader of the replication stream, such as `undermoon backup log`, why a proxy deleted keys.
 * Servers ignore the case of a command name but replicate it unchanged, so a tag costs no extra write. Backups contain
 * these spellings, so they must not change. A client can send them too, so a tag alone must never hide a write.
 */
export const TAGGED_COMMANDS = {
  /** A client's FLUSHALL, which runs as one FLUSHDB per database. */
  flushAll: 'fLUSHDB',
  /** A part of a tenant's flush, by the number of segments in its prefix, from one. The last also stands for more. */
  flushTenantKeys: ['unlINK', 'unlINk', 'unlInK', 'unlInk'],
  /** Deletes keys in slots that the server does not own. */
  sweepKeys: 'unLINK',
} as const;
