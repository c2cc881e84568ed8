/**
 * Encodes a command as a multibulk request in a new buffer. Strings are encoded as UTF-8.
 * @throws RangeError if `args` is empty, because Redis never replies to an empty request.
 */
export function encodeCommand(args: readonly (string | Uint8Array)[]): Buffer {
  if (args.length === 0) throw new RangeError('args must contain at least the command name');
  let size = headerBytes(args.length);
  for (const arg of args) {
    const length = getByteLength(arg);
    size += headerBytes(length) + length + 2;
  }
  const out = Buffer.allocUnsafe(size);
  let at = out.write(`*${args.length}\r\n`, 0, 'latin1');
  for (const arg of args) {
    const length = getByteLength(arg);
    at += out.write(`$${length}\r\n`, at, 'latin1');
    if (typeof arg === 'string') out.write(arg, at);
    else out.set(arg, at);
    at += length;
    out[at++] = 13;
    out[at++] = 10;
  }
  return out;
}

function getByteLength(arg: string | Uint8Array): number {
  return typeof arg === 'string' ? Buffer.byteLength(arg) : arg.length;
}

function headerBytes(length: number): number {
  return String(length).length + 3;
}
