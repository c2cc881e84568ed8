import { Buffer } from 'node:buffer';
import { isInstance } from '@undermoon/runtime';
import {
  buildPayload,
  decodeString,
  encodeLength,
  encodeString,
  PACKED_NODE,
  ValueReader,
} from './convert-dump.ts';

/** The contents of a list, a set or a hash. The elements of a hash are its fields and values, alternating. */
export interface DumpElements {
  readonly kind: 'list' | 'set' | 'hash';
  readonly elements: Buffer[];
}

const PLAIN_TYPES = { list: 1, set: 2 } as const;
/** Every server reads the plain types in this RDB version. */
const PLAIN_VERSION = 6;
const INTSET_HEADER_BYTES = 8;

/** By RDB type. */
const READERS = new Map<number, [DumpElements['kind'], (reader: ValueReader) => Buffer[]]>([
  [PLAIN_TYPES.list, ['list', (reader) => readStrings(reader, reader.length())]],
  [PLAIN_TYPES.set, ['set', (reader) => readStrings(reader, reader.length())]],
  [4, ['hash', (reader) => readStrings(reader, 2 * reader.length())]],
  [11, ['set', readIntset]],
  [16, ['hash', (reader) => reader.listpack()]],
  [18, ['list', readQuicklist]],
  [20, ['set', (reader) => reader.listpack()]],
]);

/**
 * Decodes the DUMP payload of a list, a set, or a hash without field TTLs, as written by Redis 7 or later, or Valkey.
 * The checksum is not verified, and the elements may share memory with the payload.
 * @returns `null` for any other payload, including a malformed one.
 */
export function readDumpElements(payload: Buffer): DumpElements | null {
  if (!ArrayBuffer.isView(payload)) throw new TypeError('payload: expected a Buffer');
  const found = READERS.get(payload[0] ?? -1);
  if (found === undefined) return null;
  try {
    return { kind: found[0], elements: found[1](new ValueReader(payload.subarray(1))) };
  } catch (error) {
    if (!isInstance(error, RangeError)) throw error;
    return null;
  }
}

/** Builds a DUMP payload that every server accepts. There must be an element, and those of a set must differ. */
export function buildDump(kind: 'list' | 'set', elements: readonly Buffer[]): Buffer {
  const parts = [encodeLength(elements.length), ...elements.map(encodeString)];
  return buildPayload(PLAIN_TYPES[kind], parts, PLAIN_VERSION).payload;
}

function readStrings(reader: ValueReader, count: number): Buffer[] {
  const strings: Buffer[] = [];
  while (strings.length < count) strings.push(decodeString(reader.strings(1)));
  return strings;
}

function readQuicklist(reader: ValueReader): Buffer[] {
  const nodes: Buffer[][] = [];
  for (let left = reader.length(); left > 0; left--)
    nodes.push(reader.length() === PACKED_NODE ? reader.listpack() : readStrings(reader, 1));
  return nodes.flat();
}

function readIntset(reader: ValueReader): Buffer[] {
  const bytes = decodeString(reader.strings(1));
  const size = bytes.readUInt32LE();
  const members: Buffer[] = [];
  for (let at = INTSET_HEADER_BYTES; at < bytes.length; at += size)
    members.push(
      Buffer.from(`${size === 8 ? bytes.readBigInt64LE(at) : bytes.readIntLE(at, size)}`),
    );
  return members;
}
