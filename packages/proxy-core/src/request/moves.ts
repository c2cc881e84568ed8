// A move emulates a command such as RENAME, LMOVE or SMOVE whose keys are in different slots. It takes the data into a
// temporary key and then stores it at the destination. A journal allows it to be completed or rolled back.

import type { Buffer } from 'node:buffer';

/** Data on its way from one slot of database 0 to another. Keys include the prefix of their tenant. */
export interface Move {
  /** What is moved: a list's element, a set's member, a key's value, or a copy that can simply be deleted. */
  readonly kind: 'element' | 'member' | 'value' | 'copy';
  readonly source: Buffer;
  readonly destination: Buffer;
  /** A key in the slot of `source` that has the data in transit. Each move has its own. */
  readonly temporary: Buffer;
  /** The end of the list that an element came from, or the member. */
  readonly detail?: Buffer | undefined;
}

export interface MoveSteps<Client> {
  /** The command that fills the temporary key. It replies with null or 0 if there is nothing to move. */
  readonly take: readonly (string | Buffer)[];
  /**
   * Writes the data to the destination. Any reply but an error means that the destination has it.
   * @param client The journal's own client, which outlives the one that sent the command.
   */
  readonly store: (client: Client, taken: Buffer) => Promise<Buffer>;
}

/** Runs the moves of one event loop, so that they are completed or rolled back after any failure. */
export interface Moves<Client> {
  /** True once the event loop has been destroyed. */
  readonly isStopped: boolean;
  /** False if the proxy has no standalone clients, and therefore no routes with which to roll a move back. */
  readonly isEnabled: boolean;
  /**
   * Resolves with the first error reply, or else with the reply to `take`.
   * @param caller The client that sent the command. Its reply must be deferred. The move follows its earlier commands.
   */
  run(caller: Client, move: Move, steps: MoveSteps<Client>): Promise<Buffer>;
}
