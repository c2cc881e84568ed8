import type { Session } from '../../session/session.ts';
import type { ClientTracking } from '../../request/client-tracking.ts';
import type { AnsweredClient, Client, ProxyContext } from '../../request/proxy-context.ts';

/** Runs a command for a client and returns the reply instead of sending it. */
export function capturedReply(
  client: Client,
  run: (client: AnsweredClient) => void,
): Promise<Buffer> {
  return new Promise((resolve) => {
    const captured = new CapturedClient(client, resolve);
    run(captured);
    if (!captured.isDeferred) resolve(Buffer.concat(captured.replies));
  });
}

/** A client whose own commands take effect, but whose replies are kept. */
class CapturedClient implements AnsweredClient {
  readonly whole: Client;
  readonly session: Session;
  /** EXEC has ended the watch. */
  readonly watching = null;
  readonly replies: Buffer[] = [];
  /** Whether the reply comes in a later turn. */
  isDeferred = false;
  readonly replyDeferred: (reply: Buffer) => void;

  constructor(client: Client, onDeferred: (reply: Buffer) => void) {
    this.whole = client;
    this.session = client.session;
    this.replyDeferred = onDeferred;
  }

  get context(): ProxyContext {
    return this.whole.context;
  }

  set context(context: ProxyContext) {
    this.whole.context = context;
  }

  get tracking(): ClientTracking | null {
    return this.whole.tracking;
  }

  reply(bytes: Buffer): void {
    this.replies.push(bytes);
  }

  deferReply(): void {
    this.isDeferred = true;
  }

  /** Only the reply to EXEC itself is owed, so there is nothing to wait for. */
  whenQuiet(action: () => void): void {
    action();
  }

  endAfterReplies(): void {
    this.whole.endAfterReplies();
  }
}
