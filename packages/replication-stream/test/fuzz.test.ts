import { chooseSeed, seededRandom, type SeededRandom } from '@undermoon/testkit';
import { encodeCommand } from '@undermoon/resp';
import { expect, it } from 'vitest';
import { InputBuffer } from '../src/core/input-buffer.ts';
import { ReplicationError } from '../src/index.ts';
import { buildSnapshot, VALUE_CASES } from './cases.ts';
import { recordTranscript } from './transcript.ts';

const RUNS = 5000;
const seed = chooseSeed(process.env['STREAM_SEED']);
console.log(`fuzz.test.ts: STREAM_SEED=${seed}`);

const HANDSHAKE_REPLIES = Buffer.from(`+PONG\r\n+OK\r\n+OK\r\n+FULLRESYNC ${'a'.repeat(40)} 5\r\n`);
const MARK = 'b'.repeat(40);
const COMMANDS = [['SELECT', '0'], ['SET', 'key', 'value'], ['PING']].map((args) =>
  encodeCommand(args),
);

/** Builds a server's output with a few keys of random types and some commands. */
function sessionBytes(random: SeededRandom): Buffer {
  const isValkey = random.chance(0.5);
  const types = VALUE_CASES.filter((one) => one.type < 22 || (one.isValkey ?? false) === isValkey);
  const snapshot = buildSnapshot(
    Array.from({ length: 4 }, () => random.pick(types)),
    isValkey,
  );
  const isMarked = random.chance(0.5);
  const frame = isMarked ? `$EOF:${MARK}\r\n` : `$${snapshot.length}\r\n`;
  const end = Buffer.from(isMarked ? MARK : '');
  return Buffer.concat([HANDSHAKE_REPLIES, Buffer.from(frame), snapshot, end, ...COMMANDS]);
}

/** Changes, inserts, deletes or repeats a few bytes. */
function mutated(bytes: Buffer, random: SeededRandom): Buffer {
  let result = bytes;
  for (let left = 1 + random.int(3); left > 0; left--) {
    const at = random.int(result.length);
    const count = random.chance(0.8) ? 1 : random.int(40);
    const middle = random.pick([
      Buffer.from([random.int(256)]),
      Buffer.from([random.pick([0, 0x40, 0x80, 0x81, 0xc3, 0xff, 13, 10])]),
      Buffer.alloc(0),
      result.subarray(Math.max(0, at - count), at + count),
    ]);
    result = Buffer.concat([result.subarray(0, at), middle, result.subarray(at + count)]);
  }
  return result;
}

it('fails with a coded error or waits for more input on mutated streams', () => {
  const memory = new InputBuffer();
  const codes = new Map<string, number>();
  const sessions = Array.from({ length: 50 }, (_, i) => sessionBytes(seededRandom(seed + i)));
  for (let run = 0; run < RUNS; run++) {
    const random = seededRandom(seed + run);
    const bytes = mutated(random.pick(sessions), random);
    const cut = random.int(bytes.length);
    const pieces = [bytes.subarray(0, cut), bytes.subarray(cut)];
    let outcome = 'none';
    try {
      const onPart = random.chance(0.5) ? { onPart: () => undefined } : {};
      recordTranscript(pieces, { ...onPart, limits: { wholeValueBytesMax: 60 } }, memory);
    } catch (error) {
      if (!(error instanceof ReplicationError)) {
        throw new Error(`STREAM_SEED=${seed}, run ${run}`, { cause: error });
      }
      outcome = error.code;
    }
    codes.set(outcome, (codes.get(outcome) ?? 0) + 1);
  }
  for (const code of [
    'none',
    'MALFORMED',
    'CORRUPT_SNAPSHOT',
    'UNKNOWN_FORMAT',
    'LIMIT_EXCEEDED',
  ]) {
    expect(codes.get(code) ?? 0, code).toBeGreaterThan(RUNS / 1000);
  }
});
