import type { LocalClient } from './context.ts';
import { failClient } from './fail-client.ts';

/** Defers the reply to the client's current command until `reply` resolves. */
export function replyAsync(client: LocalClient, reply: Promise<Buffer>): void {
  client.deferReply();
  void reply
    .then((bytes) => client.replyDeferred(bytes))
    .catch((error: unknown) => failClient(client.underlying, error));
}
