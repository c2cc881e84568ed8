/** Creates the error for an argument of the wrong type. It never shows a string, which may be secret. */
export function invalidArgument(name: string, expected: string, value: unknown): TypeError {
  const given = typeof value === 'number' || value === null ? value : typeof value;
  const error = new TypeError(`${name}: expected ${expected}, got ${given}`);
  return Object.assign(error, { code: 'INVALID_ARGUMENT' });
}

/** Returns bytes as they are, and encodes a string as UTF-8. Throws a TypeError for anything else. */
export function toBytes(name: string, value: string | Uint8Array): Uint8Array {
  if (typeof value === 'string') return Buffer.from(value);
  if (ArrayBuffer.isView(value) && value.BYTES_PER_ELEMENT === 1) return value;
  throw invalidArgument(name, 'a string or a Buffer', value);
}

/** Checks for a Buffer or a Uint8Array. Unlike `instanceof`, this works across realms, as under Jest. */
export function isBytes(value: unknown): value is Uint8Array {
  return (
    typeof value === 'object' && value !== null && Reflect.get(value, 'BYTES_PER_ELEMENT') === 1
  );
}

export function checkString(name: string, value: unknown): void {
  if (typeof value !== 'string') throw invalidArgument(name, 'a string', value);
}

export function checkInteger(name: string, value: unknown): void {
  if (!Number.isInteger(value)) throw invalidArgument(name, 'an integer', value);
}

/** Throws a TypeError unless the arguments are bytes and two offsets. Scanners call it outside their fast paths. */
export function checkSpan(buf: unknown, pos: unknown, end: unknown): void {
  if (!isBytes(buf)) throw invalidArgument('buf', 'a Buffer', buf);
  checkInteger('pos', pos);
  checkInteger('end', end);
}
