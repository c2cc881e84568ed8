import type { Buffer } from 'node:buffer';

import { argumentIs, locateKeys, resolveCommand, type KeyPositions } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';

/** Returns the database that the scanned command selects, or `null` if it is not SELECT. */
export function parseSelect(bytes: Buffer, scanner: RequestScanner): number | null {
  if (scanner.argc !== 2 || !argumentIs('SELECT', bytes, scanner, 0)) return null;
  return Number(bytes.toString('latin1', scanner.argStart[1], scanner.argEnd[1]));
}

/** Returns the indexes of the keys among the arguments of the scanned command. */
export function findKeyIndexes(
  bytes: Buffer,
  scanner: RequestScanner,
  positions: KeyPositions,
): { readonly indexes: readonly number[]; readonly isGuess: boolean } {
  const id = resolveCommand(bytes, scanner);
  // Writes of modules nearly always start with their key.
  if (id < 0) return { indexes: scanner.argc > 1 ? [1] : [], isGuess: true };
  positions.count = 0;
  locateKeys(id, bytes, scanner, positions);
  return { indexes: [...positions.indexes.subarray(0, positions.count)], isGuess: false };
}
