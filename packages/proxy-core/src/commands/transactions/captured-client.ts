// Lets EXEC run a queued command that the proxy handles itself, such as INFO, and put its reply into the EXEC array.
import type { Session } from '../../session/session.ts';
import type { ClientTracking } from '../../request/client-tracking.ts';
import { failClient } from '../../request/fail-client.ts';
import type { LocalClient, Client, ProxyContext } from '../../request/context.ts';

/** Runs a command on behalf of a client, and resolves with the reply instead of sending it. */
export function captureReply(client: Client, run: (client: LocalClient) => void): Promise<Buffer> {
  return new Promise((resolve) => {
    const captured = new CapturedClient(client, resolve);
    try {
      run(captured);
    } catch (error) {
      failClient(client, error);
    }
    if (!captured.isDeferred) resolve(Buffer.concat(captured.replies));
  });
}

/** Wraps a client so that commands take effect as usual but their replies are captured. */
class CapturedClient implements LocalClient {
  readonly underlying: Client;
  readonly session: Session;
  /** EXEC has already ended the watch. */
  readonly watching = null;
  readonly replies: Buffer[] = [];
  /** True if the reply will arrive asynchronously. */
  isDeferred = false;
  readonly replyDeferred: (reply: Buffer) => void;

  constructor(client: Client, onDeferred: (reply: Buffer) => void) {
    this.underlying = client;
    this.session = client.session;
    this.replyDeferred = onDeferred;
  }

  get context(): ProxyContext {
    return this.underlying.context;
  }

  set context(context: ProxyContext) {
    this.underlying.context = context;
  }

  get tracking(): ClientTracking | null {
    return this.underlying.tracking;
  }

  reply(bytes: Buffer): void {
    this.replies.push(bytes);
  }

  deferReply(): void {
    this.isDeferred = true;
  }

  /** Runs `action` immediately: the only pending reply is that of EXEC itself. */
  afterReplies(action: () => void): void {
    action();
  }

  endAfterReplies(): void {
    this.underlying.endAfterReplies();
  }
}
