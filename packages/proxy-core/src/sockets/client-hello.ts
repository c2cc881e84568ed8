import { TLS_HANDSHAKE_BYTE } from '@undermoon/runtime/node';

/** Content type, protocol version and a 16-bit length. */
const RECORD_HEADER_BYTES = 5;
/** Message type and a 24-bit length. */
const MESSAGE_HEADER_BYTES = 4;

/**
 * Checks whether the first handshake message of a TLS connection has arrived in full. It may span several records (RFC
 * 8446, sections 4 and 5.1). Input that cannot be a handshake counts as complete, so that OpenSSL reports the error.
 */
export function isHelloComplete(bytes: Buffer): boolean {
  // The first bytes of the payload. Even the message header may be split between records.
  const header: number[] = [];
  let payloadBytes = 0;
  for (let start = 0; start + RECORD_HEADER_BYTES <= bytes.length;) {
    if (bytes[start] !== TLS_HANDSHAKE_BYTE) return true;
    const payloadStart = start + RECORD_HEADER_BYTES;
    start = payloadStart + bytes.readUInt16BE(start + 3);
    if (start > bytes.length) return false;
    payloadBytes += start - payloadStart;
    for (let i = payloadStart; i < start && header.length < MESSAGE_HEADER_BYTES; i++) {
      header.push(bytes.readUInt8(i));
    }
  }
  if (header.length < MESSAGE_HEADER_BYTES) return false;
  return payloadBytes >= MESSAGE_HEADER_BYTES + Buffer.from(header).readUIntBE(1, 3);
}
