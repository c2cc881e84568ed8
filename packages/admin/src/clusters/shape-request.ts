import { BrokerClientError } from '@undermoon/broker-api/client';
import { REPLICAS_MAX } from '@undermoon/broker-api/internal';

import { checkPositiveInteger, invalidArgument } from '../context.ts';
import { AdminError } from '../errors.ts';

/** The size of a cluster. */
export interface ShapeOptions {
  /** The number of shards. */
  readonly shards?: number | undefined;
  /** Replicas per shard, from 0 to 2. */
  readonly replicas?: number | undefined;
}

/**
 * Checks that the given counts are in range.
 * @throws AdminError INVALID_ARGUMENT
 */
export function checkShapeOptions({ shards, replicas }: ShapeOptions): void {
  if (shards !== undefined) checkPositiveInteger('shards', shards);
  const isValid =
    replicas === undefined ||
    (Number.isInteger(replicas) && replicas >= 0 && replicas <= REPLICAS_MAX);
  if (!isValid) throw invalidArgument('replicas', `an integer from 0 to ${REPLICAS_MAX}`, replicas);
}

/** Converts the broker's rejection of a shape to an `AdminError` that says what to do. */
export function rethrowShapeError(error: unknown): never {
  if (!(error instanceof BrokerClientError) || error.explanation === null) throw error;
  const { code, explanation } = error;
  if (code === 'NO_AVAILABLE_RESOURCE') {
    const fix =
      'Add servers with "undermoon proxy add <address> --redis <servers>", or a joined machine with "undermoon machine invite"';
    throw new AdminError('INSUFFICIENT_SERVERS', `${explanation}. ${fix}`, { cause: error });
  }
  if (code === 'INSUFFICIENT_MEMORY') throw new AdminError(code, explanation, { cause: error });
  if (code !== 'INVALID_SHAPE' && code !== 'LAYOUT_MISMATCH' && code !== 'VERSIONS_DIFFER')
    throw error;
  throw new AdminError('REFUSED', explanation, { cause: error });
}
