import { type RespValue, ValueDecoder } from '@undermoon/resp';

/**
 * Decodes the first reply in `bytes`. Returns `undefined` if it is incomplete.
 * @throws RespProtocolError if it is malformed.
 */
export function decodeValue(bytes: Uint8Array): RespValue | undefined {
  const decoder = new ValueDecoder();
  decoder.push(bytes);
  return decoder.next();
}
