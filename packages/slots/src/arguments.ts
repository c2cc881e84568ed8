/** Creates the error for an argument of the wrong type. It never shows a string, which may be secret. */
export function invalidArgument(name: string, expected: string, value: unknown): TypeError {
  const given = typeof value === 'number' || value === null ? value : typeof value;
  const error = new TypeError(`${name}: expected ${expected}, got ${given}`);
  return Object.assign(error, { code: 'INVALID_ARGUMENT' });
}

/** Returns bytes as they are, and encodes a string as UTF-8. Throws a TypeError for anything else. */
export function toBytes(name: string, value: string | Uint8Array): Uint8Array {
  if (typeof value === 'string') return new TextEncoder().encode(value);
  if (ArrayBuffer.isView(value) && value.BYTES_PER_ELEMENT === 1) return value;
  throw invalidArgument(name, 'a string or a Buffer', value);
}

export function checkString(name: string, value: unknown): void {
  if (typeof value !== 'string') throw invalidArgument(name, 'a string', value);
}

export function checkInteger(name: string, value: unknown): void {
  if (!Number.isInteger(value)) throw invalidArgument(name, 'an integer', value);
}

export function checkOffsets({ length }: Uint8Array, start: number, end: number): void {
  if (!(Number.isInteger(end) && end >= 0 && end <= length))
    throw invalidArgument('end', `an integer from 0 to ${length}`, end);
  if (!(Number.isInteger(start) && start >= 0 && start <= end))
    throw invalidArgument('start', `an integer from 0 to ${end}`, start);
}
