import { ReplyError } from './reply-reader.ts';
import type { ServerLink } from './server-link.ts';

/** Selects a database on a new link. Resolves with an error message if the server lacks it, or else with `null`. */
export async function selectDatabase(
  link: ServerLink,
  serverDatabase: number,
): Promise<string | null> {
  if (serverDatabase === 0) return null;
  const reply = await link.tryCall(['SELECT', `${serverDatabase}`], /^ERR DB index/);
  return reply instanceof ReplyError
    ? `${link.address} has too few databases for these keys. Restart it and its replicas with "databases ${serverDatabase + 1}" or more`
    : null;
}
