/** A metadata version: an integer from 0 to `Number.MAX_SAFE_INTEGER`. */
export type Epoch = number & { readonly __brand: 'Epoch' };

/** The epoch before any metadata. */
export const EPOCH_ZERO: Epoch = 0 as Epoch; // oxlint-disable-line typescript/no-unsafe-type-assertion -- needs no parser

/** Parses a number or decimal string as an epoch. Returns `null` if it is invalid or too large; it is never rounded. */
export function parseEpoch(value: unknown): Epoch | null {
  if (typeof value === 'string') return /^\d{1,16}$/.test(value) ? parseEpoch(Number(value)) : null;
  return isEpoch(value) ? value : null;
}

/** Returns `epoch + 1`. Throws a `RangeError` beyond `Number.MAX_SAFE_INTEGER`. */
export function nextEpoch(epoch: Epoch): Epoch {
  const next = parseEpoch(epoch + 1);
  if (next === null) throw new RangeError('epoch exceeds Number.MAX_SAFE_INTEGER');
  return next;
}

function isEpoch(value: unknown): value is Epoch {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}
