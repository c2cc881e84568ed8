import { argumentIs } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { REPLY_OK } from '../protocol/replies.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';

/** Sent to another proxy on connect to make it reply with redirects. See `handleRedirectRequest`. */
export const REDIRECT_COMMAND: readonly string[] = ['UMCTL', 'REDIRECT'];

/**
 * Handles UMCTL REDIRECT, after which this connection gets MOVED for keys of other proxies even if clients never
 * do. Otherwise two proxies with active redirection that each consider the other the owner of a slot would forward
 * a command back and forth forever.
 * @returns `false` if this is a different command.
 */
export function handleRedirectRequest(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
): boolean {
  if (scanner.argc !== 2 || !argumentIs('REDIRECT', bytes, scanner, 1)) return false;
  client.session.isRedirected = true;
  client.context = client.context.getContext(client.session);
  client.reply(REPLY_OK);
  return true;
}
