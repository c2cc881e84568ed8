/** A small seeded generator, so that a run can be repeated from its printed seed. */
export function createRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t = (t + Math.imul(t ^ (t >>> 7), t | 61)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** Returns RESP_SEED if it is set, otherwise 1 in the smoke and full tiers and a random seed elsewhere. */
export function runSeed(): number {
  const isGate = /smoke|full/.test(process.env['UNDERMOON_TEST_TIERS'] ?? '');
  const given = process.env['RESP_SEED'] ?? (isGate ? 1 : undefined);
  return given === undefined ? Math.trunc(Math.random() * 2 ** 31) : Number(given);
}

/** Yields the input unsplit, split in two at every offset, byte by byte, and split at random. */
export function* generateSplits(bytes: Buffer, random: () => number): Generator<Buffer[]> {
  yield [bytes];
  for (let at = 1; at < bytes.length; at++) yield [bytes.subarray(0, at), bytes.subarray(at)];
  yield Array.from(bytes, (_, at) => bytes.subarray(at, at + 1));
  for (let run = 0; run < 20; run++) {
    const chunks: Buffer[] = [];
    for (let at = 0; at < bytes.length;) {
      const next = Math.min(bytes.length, at + 1 + Math.floor(random() * 20));
      chunks.push(bytes.subarray(at, next));
      at = next;
    }
    yield chunks;
  }
}

/** Returns a copy with trailing bytes that would change the result if a parser read past `end`. */
export function followedBy(bytes: Uint8Array, tail: string): Buffer {
  return Buffer.concat([bytes, Buffer.from(tail, 'latin1')]);
}
