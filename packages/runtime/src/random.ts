/** An injectable source of randomness. */
export interface Random {
  /** Returns a number in [0, 1). */
  next(): number;
  /** Returns `byteCount` random bytes as lowercase hexadecimal. */
  hex(byteCount: number): string;
}
