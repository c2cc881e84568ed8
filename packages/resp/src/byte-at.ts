/** Returns the byte at `offset`, or -1 if it is out of bounds. Hot loops use unchecked access instead. */
export function byteAt(buf: Uint8Array, offset: number): number {
  return buf[offset] ?? -1;
}
