import { SLOT_COUNT } from '@undermoon/slots';
import { rejected, type StoreStep } from './command.ts';
import { MASTERS_PER_CHUNK, NODES_PER_CHUNK, type StoreState } from './model.ts';

/** The largest cluster in which every master still gets at least one slot. */
export const NODE_NUMBER_MAX: number = (SLOT_COUNT / MASTERS_PER_CHUNK) * NODES_PER_CHUNK;

/** A requested node count and its upper limit. */
export interface NodeNumber {
  readonly nodeNumber: number;
  readonly most: number;
}

/** Converts a node count to chunks. Returns `null` unless it is a positive multiple of 4 within the limit. */
export function toChunkCount({ nodeNumber, most }: NodeNumber): number | null {
  const isValid = nodeNumber > 0 && nodeNumber <= most && nodeNumber % NODES_PER_CHUNK === 0;
  return isValid ? nodeNumber / NODES_PER_CHUNK : null;
}

export function invalidNodeNumber(state: StoreState, { nodeNumber, most }: NodeNumber): StoreStep {
  const message = `node_number: ${nodeNumber} is not a multiple of 4 from 4 to ${most}`;
  return rejected(state, 'INVALID_NODE_NUMBER', message);
}
