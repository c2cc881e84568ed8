import { Buffer } from 'node:buffer';
import { resolveCommand } from '@undermoon/commands';
import { getAnonymousPrincipal } from '../auth/principal.ts';
import { createTap, TOO_LARGE } from '../dispatch/plugin-path.ts';
import { isCallable } from '../dispatch/plugin-redirects.ts';
import { refreshClient } from '../dispatch/user-refresh.ts';
import { type Caller, PENDING_CALLS_MAX, type SendRequest } from '../plugins/server-calls.ts';
import { errorReply } from '../protocol/replies.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { Session, SLOW_PATH } from '../session/session.ts';
import { ClientConnection } from './client-connection.ts';

const TOO_MANY = errorReply(`ERR plugins have ${PENDING_CALLS_MAX} calls in flight on this thread`);
const NOT_CALLABLE = errorReply('ERR call() supports only data commands that do not block');
const CLOSED = errorReply('ERR call() failed because the proxy has closed or the user was deleted');

/** The clients behind the `call` of plugins. Their commands are authorized, prefixed and routed like any other. */
export class PluginClients {
  /** The clients that wait for replies. An idle one holds no resources, so it need not be closed. */
  readonly busy: Set<Client> = new Set();
  /** The event loop's state, from which clients are created. `null` after `destroy`. */
  #context: ProxyContext | null;
  /** Number of calls without a reply, over all callers. */
  #pendingCount = 0;

  constructor(context: ProxyContext) {
    this.#context = context;
  }

  /** Returns a function that sends commands as `caller`, in order. It must not be called during a dispatch. */
  connect(caller: Caller): SendRequest {
    let cached: PluginClient | undefined;
    return async (request) => {
      if (this.#context === null) return CLOSED;
      // The request is a complete command, so a scan fails only at the scanner's size limits.
      const { secondScanner: scanner } = this.#context;
      if (scanner.scan(request, 0, request.length) < 0) return TOO_LARGE;
      if (!isCallable(resolveCommand(request, scanner))) return NOT_CALLABLE;
      if (this.#pendingCount >= PENDING_CALLS_MAX) return TOO_MANY;
      // All calls of a caller share one client, which keeps them in order. Each call gets the user's current rules.
      if (cached?.isClosed !== false) cached = createClient(this.#context, caller);
      const client = cached;
      refreshClient(client, caller.principal);
      if (client.isClosed) return CLOSED;
      this.#pendingCount++;
      this.busy.add(client);
      const reply = await client.request(request);
      this.#pendingCount--;
      if (client.replies.isIdle) this.busy.delete(client);
      return reply;
    };
  }

  destroy(): void {
    this.#context = null;
    for (const client of this.busy) client.destroy();
  }
}

/** A client without a socket. It is in no client list, and counts towards no limit. */
class PluginClient extends ClientConnection {
  /** Splits the client's output into replies, and passes each to the oldest call that `expect`s one. */
  readonly replies = createTap(this.context);

  /** Runs one encoded command as if it had come from a socket, and resolves with its reply. */
  request(bytes: Buffer): Promise<Buffer> {
    return new Promise((resolve) => {
      const onReply = (reply: Buffer | null): Buffer | null => {
        resolve(Buffer.from(reply ?? CLOSED));
        return reply;
      };
      this.replies.expect({ needsBytes: true, onReply, end: () => resolve(CLOSED) });
      this.onBytes(bytes, bytes.length);
    });
  }

  /** Resolves calls with the output instead of writing it. `true` lets the caller reuse the memory. */
  override transmit(bytes: Uint8Array): boolean {
    this.replies.filter(bytes);
    return true;
  }

  override onClose(): void {
    super.onClose();
    this.replies.end('connection closed');
  }
}

function createClient({ options, getContext }: ProxyContext, caller: Caller): PluginClient {
  // Use the routes of the standalone port. They reach the keys of other proxies, and exist even if it is not open.
  const port = 'standalone';
  const principal = getAnonymousPrincipal(options);
  const session = new Session({ ...caller, id: 0, createdMs: 0, auth: options, port, principal });
  // A closed session does not count towards its user's connections.
  session.login.close();
  session.isPlugin = true;
  session.protocol = caller.protocol;
  session.select(caller.database);
  // CLIENT PAUSE marks only the clients in the event loop's list, so this one always checks.
  session.slowPath |= SLOW_PATH.PAUSE;
  return new PluginClient(getContext(session), session);
}
