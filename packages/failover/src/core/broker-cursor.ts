import type { Epoch } from '@undermoon/cluster-meta';

/** A position in the broker's change stream: the last epoch seen, and the ID of the stream it belongs to. */
export interface BrokerCursor {
  readonly epoch: Epoch;
  readonly stream: string;
}
