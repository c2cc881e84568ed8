import { argumentIs } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { REPLY_OK } from '../protocol/replies.ts';
import type { Client, Span } from '../request/proxy-context.ts';

/** The first command to another proxy, so that it answers with redirections: see `takeRedirectRequest`. */
export const REDIRECT_COMMAND: readonly string[] = ['UMCTL', 'REDIRECT'];

/**
 * UMCTL REDIRECT. From now on this connection gets MOVED for keys of other proxies, even where clients never do.
 * Otherwise two proxies with active redirection could each take the other for the owner of a slot, and send a command
 * back and forth for ever. False: this is another command.
 */
export function takeRedirectRequest(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
): boolean {
  if (scanner.argc !== 2 || !argumentIs('REDIRECT', bytes, scanner, 1)) return false;
  client.session.isRedirected = true;
  client.context = client.context.contextOf(client.session);
  client.reply(REPLY_OK);
  return true;
}
