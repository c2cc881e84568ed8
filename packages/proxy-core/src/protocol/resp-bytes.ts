// The bytes that frame RESP values. A marker is the first byte of a value, and tells its type.

export const ARRAY_MARKER = 0x2a;
export const BULK_MARKER = 0x24;
export const ERROR_MARKER = 0x2d;
export const INTEGER_MARKER = 0x3a;
/** The sign of the length of a RESP2 null, as in `$-1`. */
export const MINUS = 0x2d;
/** The last byte of CRLF. */
export const LINE_END = 0x0a;
