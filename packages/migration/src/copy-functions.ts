import { Buffer } from 'node:buffer';
import { Replies } from './whole-replies.ts';
import type { ServerLink } from './server-link.ts';

/**
 * Loads the function libraries of the source into the destination. A library that is already there is left as it is,
 * because whoever loads functions has to keep them alike on all servers. Servers before Redis 7 have none.
 */
export async function copyFunctions(source: ServerLink, destination: ServerLink): Promise<void> {
  const list = await source.ask(['FUNCTION', 'LIST', 'WITHCODE']);
  if (list.startsWith('-')) return;
  for (const code of libraryCodes(Buffer.from(`${list}\r\n`, 'latin1'))) {
    await destination.ask(['FUNCTION', 'LOAD', Buffer.from(code, 'latin1')]);
  }
}

function libraryCodes(list: Buffer): string[] {
  const codes: string[] = [];
  const reply = new Replies(list, 0);
  for (let libraries = reply.header(); libraries > 0; libraries--) {
    for (let fields = reply.header(); fields > 0; fields -= 2) {
      if (reply.text() === 'library_code') codes.push(reply.text());
      else reply.skip();
    }
  }
  return codes;
}
