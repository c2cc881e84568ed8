import { crc32 } from 'node:zlib';
import { BrokerError } from '../../errors.ts';

// The log is a text file. The first line is a header, and each further line is one record:
//
//     undermoon-log 1 apply=1 store=<uuid> start=18 crc=5d0ae3c1
//     9f21c0aa 18 243 {"context":…,"steps":…}
//     ^crc     ^  ^length of the JSON text in bytes
//              sequence number
//
// The checksum covers the rest of its line. Records contain no line breaks, so a terminated line was written
// completely, and a checksum mismatch in it means corruption. A crash leaves either an unterminated last line, or
// zeros if the file grew before its data reached the disk.

/** The header of a log. */
export interface LogHead {
  readonly applyVersion: number;
  readonly storeId: string;
  /** The sequence number of its first record. */
  readonly start: number;
}

/** One log record: the mutations that were persisted with a single sync. */
export interface LogRecord {
  readonly sequence: number;
  readonly json: unknown;
  /** Byte offset of the record in the file. */
  readonly offset: number;
}

/** A decoded log. */
export interface LogContent {
  readonly head: LogHead;
  readonly records: readonly LogRecord[];
  /** Length up to the end of the last complete record. Anything after it is a torn write. */
  readonly validBytes: number;
}

/** Corruption in a log, starting at the offset `validBytes`. */
export class LogCorruptionError extends BrokerError {
  readonly validBytes: number;
  /** Sequence number of the last intact record. */
  readonly sequence: number;

  constructor(reason: string, validBytes: number, sequence: number) {
    super('STORE_DAMAGED', reason);
    this.validBytes = validBytes;
    this.sequence = sequence;
  }
}

const HEAD =
  /^(undermoon-log (\d{1,9}) apply=(\d{1,9}) store=([0-9a-f-]{36}) start=(\d{1,15})) crc=([0-9a-f]{8})$/;
const FORMAT = 1;
const LINE = /^([0-9a-f]{8}) ((\d{1,15}) (\d{1,12}) )/;
const PREFIX_BYTES_MAX = 48;
const LINE_BREAK = 10;

/** Encodes the header line of a log. */
export function encodeLogHead({ applyVersion, storeId, start }: LogHead): Buffer {
  const text = `undermoon-log ${FORMAT} apply=${applyVersion} store=${storeId} start=${start}`;
  return Buffer.from(`${text} crc=${hex(crc32(text))}\n`);
}

/** Encodes one record, padded with trailing spaces to at least `bytesMin` bytes. */
export function encodeLogRecord(sequence: number, json: unknown, bytesMin = 0): Buffer {
  const body = JSON.stringify(json);
  const line = encodeLine(sequence, body);
  if (line.length >= bytesMin) return line;
  return encodeLine(sequence, body + ' '.repeat(bytesMin - line.length));
}

function encodeLine(sequence: number, body: string): Buffer {
  const checked = `${sequence} ${Buffer.byteLength(body)} ${body}`;
  return Buffer.from(`${hex(crc32(checked))} ${checked}\n`);
}

/** Decodes a log, ignoring a torn last record. Throws `LogCorruptionError` if a complete record is corrupt. */
export function decodeLog(bytes: Buffer): LogContent {
  const headEnd = bytes.subarray(0, 256).indexOf(LINE_BREAK);
  const head = parseHead(bytes.subarray(0, Math.max(0, headEnd)).toString('latin1'));
  const records: LogRecord[] = [];
  let offset = headEnd + 1;
  let sequence = head.start - 1;
  while (offset < bytes.length) {
    const end = bytes.indexOf(LINE_BREAK, offset);
    const line = bytes.subarray(offset, end === -1 ? bytes.length : end);
    const record = end === -1 ? null : parseRecord(line, sequence + 1, offset);
    if (record === null) {
      if (isTorn(bytes.subarray(offset), end !== -1)) break;
      const reason = `has a damaged record ${sequence + 1} at byte ${offset}`;
      throw new LogCorruptionError(reason, offset, sequence);
    }
    records.push(record);
    sequence = record.sequence;
    offset = end + 1;
  }
  return { head, records, validBytes: offset };
}

function parseHead(line: string): LogHead {
  const match = HEAD.exec(line);
  const [, text = '', format, applyVersion, storeId = '', start, checksum] = match ?? [];
  if (match === null || hex(crc32(text)) !== checksum) {
    throw new LogCorruptionError('has a damaged first line', 0, 0);
  }
  if (Number(format) !== FORMAT)
    throw new LogCorruptionError(`has the unknown format ${format}`, 0, 0);
  return { applyVersion: Number(applyVersion), storeId, start: Number(start) };
}

// Returns `null` unless the line is a valid record with the expected sequence number.
function parseRecord(line: Buffer, expected: number, offset: number): LogRecord | null {
  const match = LINE.exec(line.subarray(0, PREFIX_BYTES_MAX).toString('latin1'));
  if (match === null) return null;
  const [prefix, checksum = '', , sequence, length] = match;
  const body = line.subarray(prefix.length);
  if (Number(sequence) !== expected || body.length !== Number(length)) return null;
  if (hex(crc32(line.subarray(checksum.length + 1))) !== checksum) return null;
  return { sequence: expected, json: JSON.parse(body.toString()) as unknown, offset };
}

function isTorn(rest: Buffer, hasLineBreak: boolean): boolean {
  if (hasLineBreak) return hasLostBlock(rest) && !hasValidRecord(rest);
  const match = LINE.exec(rest.subarray(0, PREFIX_BYTES_MAX).toString('latin1'));
  if (match === null) return true;
  // If the data extends past where the line break belongs, that byte is corrupt, unless it was never written
  // (zero).
  const end = match[0].length + Number(match[4]);
  return rest.length <= end || rest[end] === 0;
}

// A block that never reached the disk reads as zeros. A shorter run within a line may be a flipped bit in a space.
function hasLostBlock(rest: Buffer): boolean {
  return rest[0] === 0 || rest.includes(Buffer.alloc(8));
}

// If any later record is intact, the data before it was written completely too, so this is not a torn write.
function hasValidRecord(rest: Buffer): boolean {
  for (let from = 0; from < rest.length;) {
    const end = rest.indexOf(LINE_BREAK, from);
    if (end === -1) return false;
    const line = rest.subarray(from, end);
    const match = LINE.exec(line.subarray(0, PREFIX_BYTES_MAX).toString('latin1'));
    if (match !== null && parseRecord(line, Number(match[3]), 0) !== null) return true;
    from = end + 1;
  }
  return false;
}

function hex(checksum: number): string {
  return checksum.toString(16).padStart(8, '0');
}
