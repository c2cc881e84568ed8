// Proxies roll back each move in their journals whose entry stops changing. The target must therefore learn of a move
// only when the source can no longer complete it, and after the keys that a rollback changes have been written.
// Journals have the same names in every cluster, so their entries are merged.
import type { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';

import type { ImportClient } from './import-client.ts';
import { scanPages } from './key-digest.ts';

const SCRATCH_TTL_MS = 600_000;

/** Reads the entries of a journal, without their counters. */
export async function fetchEntries(client: ImportClient, journal: string): Promise<Buffer[]> {
  const entries: Buffer[] = [];
  for await (const page of scanPages(client, 'HSCAN', journal))
    entries.push(...page.filter((_, i) => i % 2 === 0));
  return entries;
}

/** Adds entries to a journal of the target. */
export async function addEntries(
  client: ImportClient,
  journal: string,
  entries: readonly Buffer[],
): Promise<void> {
  await Promise.all(entries.map((entry) => client.call('HSET', journal, entry, '1')));
}

/** Like `addEntries`, for a journal in the form of a RESTORE payload. */
export async function addDumpedEntries(
  client: ImportClient,
  journal: string,
  payload: Uint8Array,
): Promise<void> {
  const scratchKey = `undermoon:import:${randomUUID()}`;
  await client.call('RESTORE', scratchKey, `${SCRATCH_TTL_MS}`, payload);
  await addEntries(client, journal, await fetchEntries(client, scratchKey));
  await client.call('UNLINK', scratchKey);
}
