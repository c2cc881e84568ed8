/** Creates the error for an argument of the wrong type. It never shows a string, which may be secret. */
export function invalidArgument(name: string, expected: string, value: unknown): TypeError {
  const given = typeof value === 'number' || value === null ? value : typeof value;
  const error = new TypeError(`${name}: expected ${expected}, got ${given}`);
  return Object.assign(error, { code: 'INVALID_ARGUMENT' });
}

/** Returns bytes as they are, and encodes a string as UTF-8. Throws a TypeError for anything else. */
export function toBytes(name: string, value: string | Uint8Array): Uint8Array {
  if (typeof value === 'string') return Buffer.from(value);
  if (ArrayBuffer.isView(value)) return value;
  throw invalidArgument(name, 'a string or a Buffer', value);
}

export function checkString(name: string, value: unknown): void {
  if (typeof value !== 'string') throw invalidArgument(name, 'a string', value);
}

export function checkInteger(name: string, value: unknown): void {
  if (!Number.isInteger(value)) throw invalidArgument(name, 'an integer', value);
}

/** Throws a TypeError unless the arguments are bytes and two offsets. Scanners call it outside their fast paths. */
export function checkSpan(buf: unknown, pos: unknown, end: unknown): void {
  if (!(ArrayBuffer.isView(buf) || buf instanceof Uint8Array))
    throw invalidArgument('buf', 'a Buffer', buf);
  checkInteger('pos', pos);
  checkInteger('end', end);
}
