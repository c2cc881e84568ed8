import { RespWriter } from '@undermoon/resp';
import type { Replying } from './replying.ts';

/** Encodes a reply in the client's RESP version. */
export function encodeClientReply(client: Replying, write: (writer: RespWriter) => void): Buffer {
  const writer = new RespWriter(client.session.protocol);
  write(writer);
  return writer.take();
}
