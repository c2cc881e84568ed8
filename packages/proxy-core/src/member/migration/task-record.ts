// Pure functions on a server's migration record, which record-store.ts stores on that server. An entry's slots are
// `staged` during a transfer to the server, `taken` once it owns them, or `handed-over` if they are leaving it.
import type { MigrationRecord, RecordEntry } from '@undermoon/migration/internal';
import { equalRanges, type SlotRanges, subtractRanges } from '@undermoon/slots';

export type { MigrationRecord } from '@undermoon/migration/internal';

/** Finds the entry for exactly these ranges. */
export function findEntry(record: MigrationRecord, ranges: SlotRanges): RecordEntry | null {
  return record.find((entry) => equalRanges(entry.ranges, ranges)) ?? null;
}

/** Checks whether the record shows that this server owns all of these slots. */
export function isTaken(record: MigrationRecord, ranges: SlotRanges): boolean {
  const taken = record.filter(({ state }) => state === 'taken');
  return taken.reduce((left, entry) => subtractRanges(left, entry.ranges), ranges).length === 0;
}

/** Returns the record with this entry replacing all earlier state for its slots. */
export function withRecordEntry(record: MigrationRecord, entry: RecordEntry): MigrationRecord {
  return [...withoutSlots(record, entry.ranges), entry];
}

export function withoutSlots(record: MigrationRecord, ranges: SlotRanges): MigrationRecord {
  return record
    .map((entry) => ({ ...entry, ranges: subtractRanges(entry.ranges, ranges) }))
    .filter((entry) => entry.ranges.length > 0);
}

/** Returns the record with the staged ticket cleared, so that no earlier transfer can be handed over. */
export function withoutAttempt(record: MigrationRecord, ranges: SlotRanges): MigrationRecord {
  const entry = findEntry(record, ranges);
  if (entry?.state !== 'staged' || entry.attempt === '') return record;
  return withRecordEntry(record, { ...entry, attempt: '' });
}

/**
 * Returns the record after the handover of this transfer, or `null` if the transfer is missing or may be
 * incomplete.
 */
export function withHandover(
  record: MigrationRecord,
  ranges: SlotRanges,
  transfer: Pick<RecordEntry, 'attempt' | 'run'>,
): MigrationRecord | null {
  const entry = findEntry(record, ranges);
  if (entry?.state !== 'staged' || transfer.attempt === '') return null;
  // `attempt` is the ticket that identifies a transfer. `run` is the server's run ID, which differs after a restart.
  if (entry.attempt !== transfer.attempt || entry.run !== transfer.run) return null;
  return withRecordEntry(record, { ...entry, state: 'taken', attempt: '' });
}
