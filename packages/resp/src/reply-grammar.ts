/*
 * Tables shared by the reply parsers, so that they accept the same input: the element kind of each type byte, and a
 * finite automaton for number, boolean and null lines.
 */

export const CR = 13;
export const LF = 10;

/** Element kinds. The order matters: BULK and all later kinds are length-prefixed. */
export const UNKNOWN = 0;
export const TEXT_LINE = 1;
export const NUMBER_LINE = 2;
const BULK = 3;
export const VERBATIM = 4;
export const SEQUENCE = 5;
export const MAP = 6;
export const ATTRIBUTE = 7;

export const KINDS: Uint8Array = new Uint8Array(256);
for (const [types, kind] of [
  // Redis does not validate big numbers returned by scripts, so they are read as text.
  ['+-(', TEXT_LINE],
  [':,#_', NUMBER_LINE],
  ['$!', BULK],
  ['=', VERBATIM],
  ['*~>', SEQUENCE],
  ['%', MAP],
  ['|', ATTRIBUTE],
] as const) {
  for (const type of types) KINDS[type.charCodeAt(0)] = kind;
}

/** Returns the element kind for a type byte. */
export function getElementKind(type: number): number {
  return KINDS[type] ?? UNKNOWN;
}

/** Checks whether elements of this kind contain child elements. */
export function isAggregate(kind: number): boolean {
  return kind >= SEQUENCE;
}

/** Length of the format prefix of a verbatim string, such as "txt:". */
export const VERBATIM_PREFIX = 4;
export const COLON = 58;

/** Checks for the two types that have a RESP2 null form: `$-1` and `*-1`. */
export function hasNullForm(type: number): boolean {
  return type === 36 || type === 42;
}

/*
 * Transitions of the automaton for number lines. State 0 rejects the input.
 *
 *   integer               [+-]? digit+
 *   double                [+-]? digit+ ("." digit+)? ([eE] [+-]? digit+)?  |  [+-]? "inf"  |  "-"? "nan"
 *   boolean               [tf]
 *   null                  (empty)
 */
const RULES: readonly (readonly [from: string, bytes: string, to: string])[] = [
  ['integer', '+-', 'integer-sign'],
  ['integer', '0-9', 'integer-end'],
  ['integer-sign', '0-9', 'integer-end'],
  ['integer-end', '0-9', 'integer-end'],
  ['boolean', 'tf', 'empty-end'],
  ['double', '+', 'double-plus'],
  ['double', '-', 'double-minus'],
  ['double', '0-9', 'digits-end'],
  ['double', 'i', 'inf-1'],
  ['double', 'n', 'nan-1'],
  ['double-plus', '0-9', 'digits-end'],
  ['double-plus', 'i', 'inf-1'],
  ['double-minus', '0-9', 'digits-end'],
  ['double-minus', 'i', 'inf-1'],
  ['double-minus', 'n', 'nan-1'],
  ['digits-end', '0-9', 'digits-end'],
  ['digits-end', '.', 'point'],
  ['digits-end', 'eE', 'exponent'],
  ['point', '0-9', 'fraction-end'],
  ['fraction-end', '0-9', 'fraction-end'],
  ['fraction-end', 'eE', 'exponent'],
  ['exponent', '+-', 'exponent-sign'],
  ['exponent', '0-9', 'exponent-end'],
  ['exponent-sign', '0-9', 'exponent-end'],
  ['exponent-end', '0-9', 'exponent-end'],
  ['inf-1', 'n', 'inf-2'],
  ['inf-2', 'f', 'empty-end'],
  ['nan-1', 'a', 'nan-2'],
  ['nan-2', 'n', 'empty-end'],
];

const stateNames = Array.from(
  new Set(['rejected'].concat(RULES.flatMap(([from, , to]) => [from, to]))),
);

/** `NUMBER_STEPS[state << 8 | byte]` is the next state, 0 when the byte cannot follow. */
export const NUMBER_STEPS: Uint8Array = new Uint8Array(stateNames.length << 8);
for (const [from, bytes, to] of RULES) {
  for (const byte of bytes === '0-9' ? '0123456789' : bytes) {
    NUMBER_STEPS[(stateNames.indexOf(from) << 8) | byte.charCodeAt(0)] = stateNames.indexOf(to);
  }
}

/** 1 for the accepting states, in which the line may end. */
export const NUMBER_ENDS: Uint8Array = Uint8Array.from(stateNames, (name) =>
  name.endsWith('-end') ? 1 : 0,
);

/** The initial state for each type byte. */
export const NUMBER_STARTS: Uint8Array = new Uint8Array(256);
for (const [type, state] of [
  [':', 'integer'],
  [',', 'double'],
  ['#', 'boolean'],
  ['_', 'empty-end'],
] as const) {
  NUMBER_STARTS[type.charCodeAt(0)] = stateNames.indexOf(state);
}

const INTEGER_TYPE = 58;
/** A sign and the 20 digits of the largest unsigned 64-bit number. */
const INTEGER_BYTES_MAX = 21;
/** Redis prints doubles in up to 5 KiB. The limit bounds the CPU time spent on conversion. */
const NUMBER_BYTES_MAX = 8192;

/** Returns the maximum content length of a number line of this type. */
export function numberBytesMax(type: number): number {
  return type === INTEGER_TYPE ? INTEGER_BYTES_MAX : NUMBER_BYTES_MAX;
}
