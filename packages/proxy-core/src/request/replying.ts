import type { Session } from '../session/session.ts';

/** Whoever gets the reply to a command. */
export interface Replying {
  readonly session: Session;
  /** Answers a command without a server. The bytes are kept until it is their turn. */
  reply(bytes: Buffer): void;
  /** Stops running further commands until `replyDeferred`, because the present command is answered in a later turn. */
  deferReply(): void;
  /**
   * Answers the command for which `deferReply` was called, in its place among the replies. Further commands run after
   * that.
   */
  replyDeferred(bytes: Buffer): void;
  /** Stops running further commands until every reply that is owed has left. Then it runs `action` and goes on. */
  whenQuiet(action: () => void): void;
  /** Sends the replies that are owed, then closes the connection. Later input is ignored. */
  endAfterReplies(): void;
}
