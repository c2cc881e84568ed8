/** A server on which messages were published. */
export interface MessageSource {
  readonly name: string;
  /** The address of the proxy through which subscribers get them. */
  readonly proxy: string;
}

/** The messages of a client's transactions that may still be on their way. See `peers/message-order.ts`. */
export class SentMessages {
  /** By the slot of their channel. Those on the server that takes the proxy's PUBLISH are left out. */
  readonly sources: Map<number, MessageSource> = new Map();
  /** Resolves once the messages that were last taken from `sources` have reached their subscribers. */
  flushed: Promise<unknown> | null = null;
}
