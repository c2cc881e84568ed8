/** Byte offsets in the module's memory. The 16 lookup tables come first. */
export const CRC64_STATE_AT: number = 32 * 1024;
export const CRC64_DATA_AT: number = 64 * 1024;
export const CRC64_DATA_BYTES: number = 64 * 1024;

const PAGES = 2;
const TABLE_BYTES = 256 * 8;
/** Masks one byte's table index, already multiplied by the element size of 8. */
const INDEX_MASK = 0xff << 3;

// Indexes of the locals of `update`. The first two are its parameters.
const AT = 0;
const END = 1;
const SUM = 2;
const LEFT = 3;
const RIGHT = 4;

const I32 = 0x7f;
const I64 = 0x7e;

/**
 * Assembles a WebAssembly module that exports `memory` and `update(at, end)`, which adds a memory range to the
 * checksum at CRC64_STATE_AT. JavaScript has no fast 64-bit integers; the same algorithm on 32-bit halves is five
 * times slower.
 *
 * It uses slicing-by-16: each of 16 bytes indexes its own table, and the results are XORed.
 */
export function crc64Module(): Uint8Array {
  const type = [1, 0x60, 2, I32, I32, 0];
  const memory = [1, 1, PAGES, PAGES];
  const exported = [2, ...name('memory'), 2, 0, ...name('update'), 0, 0];
  const body = [1, 3, I64, ...updateBody(), 0x0b];
  const sections = [
    ...section(1, type),
    ...section(3, [1, 0]),
    ...section(5, memory),
    ...section(7, exported),
    ...section(10, [1, ...unsigned(body.length), ...body]),
  ];
  return Uint8Array.from([0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, ...sections]);
}

function updateBody(): number[] {
  const sixteenBytes = [
    [get(SUM), get(AT), load64(0), [0x85], set(LEFT)],
    [get(AT), load64(8), set(RIGHT)],
    [pickEight(LEFT, 15), pickEight(RIGHT, 7), [0x85], set(SUM)],
  ];
  const oneByte = [
    [get(SUM), get(AT), [0x31, 0, 0], [0x85], set(LEFT)],
    [pick(LEFT, 0, 0), get(SUM), constant64(8), [0x88], [0x85], set(SUM)],
  ];
  return [
    [constant32(0), load64(CRC64_STATE_AT), set(SUM)].flat(),
    whileFits(16, sixteenBytes.flat(2)),
    whileFits(1, oneByte.flat(2)),
    [constant32(0), get(SUM), [0x37, 3], unsigned(CRC64_STATE_AT)].flat(),
  ].flat();
}

/** Emits a loop that runs `body` and advances AT by `bytes` while that many bytes remain before END. */
function whileFits(bytes: number, body: readonly number[]): number[] {
  const isPastEnd = [...get(AT), ...constant32(bytes), 0x6a, ...get(END), 0x4b];
  const advance = [...get(AT), ...constant32(bytes), 0x6a, ...set(AT)];
  const loop = [0x03, 0x40, ...isPastEnd, 0x0d, 1, ...body, ...advance, 0x0c, 0, 0x0b];
  return [0x02, 0x40, ...loop, 0x0b];
}

/** Emits the XOR of the table lookups for the 8 bytes of a local, using the tables from `last` downwards. */
function pickEight(local: number, last: number): number[] {
  const picks = Array.from({ length: 8 }, (_, byte) => pick(local, byte, last - byte));
  return picks.flatMap((code, index) => (index === 0 ? code : [...code, 0x85]));
}

function pick(local: number, byte: number, table: number): number[] {
  const shift = byte === 0 ? [...constant64(3), 0x86] : [...constant64(8 * byte - 3), 0x88];
  const index = [...get(local), ...shift, ...constant64(INDEX_MASK), 0x83, 0xa7];
  return [...index, ...load64(table * TABLE_BYTES)];
}

const get = (local: number): number[] => [0x20, local];
const set = (local: number): number[] => [0x21, local];
const constant32 = (value: number): number[] => [0x41, ...signed(value)];
const constant64 = (value: number): number[] => [0x42, ...signed(value)];
const load64 = (offset: number): number[] => [0x29, 0, ...unsigned(offset)];

function section(id: number, content: readonly number[]): number[] {
  return [id, ...unsigned(content.length), ...content];
}

function name(text: string): number[] {
  return [text.length, ...Array.from(text, (letter) => letter.charCodeAt(0))];
}

/** Encodes an unsigned LEB128 integer. */
function unsigned(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...unsigned(value >>> 7)];
}

/** Encodes a non-negative integer as signed LEB128, where bit 6 of the last byte is the sign. */
function signed(value: number): number[] {
  return value < 0x40 ? [value] : [(value & 0x7f) | 0x80, ...signed(value >>> 7)];
}
