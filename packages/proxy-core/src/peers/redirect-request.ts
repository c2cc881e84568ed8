import { clearStickyRedirects } from '../forwarding/sticky-redirects.ts';
import { REPLY_INVALID_SUBCOMMAND, REPLY_OK } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';

/** Sent to another proxy on connect to make it reply with redirects. See `handleRedirectRequest`. */
export const REDIRECT_COMMAND: readonly string[] = ['UMCTL', 'REDIRECT'];

/**
 * Handles UMCTL REDIRECT, after which this connection gets MOVED for keys of other proxies even if clients never
 * do. Otherwise two proxies with active redirection that each consider the other the owner of a slot would forward
 * a command back and forth forever.
 */
export function handleRedirectRequest(client: Client, args: readonly Buffer[]): void {
  if (args.length !== 2) return client.reply(REPLY_INVALID_SUBCOMMAND);
  client.session.isRedirected = true;
  // The context holds the routes, which depend on that flag.
  client.context = client.context.getContext(client.session);
  client.reply(REPLY_OK);
}

/**
 * Handles UMCTL FENCE, with which another proxy confirms that it has seen the redirects so far. Until then, a slot that
 * was redirected stays so on its connection, which keeps commands in order. See `backend/redirect-fence.ts`.
 */
export function handleFence(client: Client, args: readonly Buffer[]): void {
  if (args.length !== 2) return client.reply(REPLY_INVALID_SUBCOMMAND);
  clearStickyRedirects(client);
  client.reply(REPLY_OK);
}
