import { BackupError } from '../errors.ts';
import type { Write } from './command-decoder.ts';

/** Identifies a write by its replication ID and offset, which are the same in every timeline that has it. */
export interface Position {
  /** The round that first includes it, so that a search need not read the log from its start. */
  readonly sequence: number;
  /** The start of the replication ID. */
  readonly id: string;
  readonly offset: number;
}

const ID_LENGTH = 6;

export function formatPosition(sequence: number, { replicationId, offset }: Write): string {
  return `${sequence.toString(36)}-${replicationId.slice(0, ID_LENGTH)}-${offset.toString(36)}`;
}

/** @throws BackupError INVALID_ARGUMENT */
export function parsePosition(text: string, label: string): Position {
  const [, sequence, id, offset] =
    /^([\da-z]{1,10})-([\da-f]{6})-([\da-z]{1,10})$/.exec(text) ?? [];
  if (sequence !== undefined && id !== undefined && offset !== undefined)
    return { sequence: Number.parseInt(sequence, 36), id, offset: Number.parseInt(offset, 36) };
  const message = `${label}: expected a position from "undermoon backup log", got ${JSON.stringify(text)}`;
  throw new BackupError('INVALID_ARGUMENT', message);
}

export function isAt({ replicationId, offset }: Write, position: Position): boolean {
  return offset === position.offset && replicationId.startsWith(position.id);
}
