import { RequestScanner } from '@undermoon/resp';
import { keySlot, stringKeySlot } from '@undermoon/slots';
import type { SeededRandom } from '@undermoon/testkit';
import { WriteSequencer, type Batch } from '../src/ordering/write-sequencer.ts';
import { FakeServer, type Value } from './fake-server.ts';

type Values = ReadonlyMap<string, Value | null>;

interface PendingRead {
  readonly batch: Batch;
  /** The source's reply, or `null` until it has executed the read. */
  reply: { readonly offset: number; readonly values: Values } | null;
}

const BUCKETS = 8;
const MOVING_SLOT = stringKeySlot('{in}');

const getBucket = (key: string): number =>
  Array.from(key).reduce((sum, letter) => sum * 31 + letter.charCodeAt(0), 7) % BUCKETS;
const isMoving = (key: string): boolean => stringKeySlot(key) === MOVING_SLOT;

/**
 * Simulates a transfer between two fake servers. The stream, the source's replies and the destination's writes are
 * all queued; each `step*` method advances one of them, so the caller controls the interleaving.
 */
export class SimulatedTransfer {
  readonly source: FakeServer = new FakeServer();
  readonly destination: FakeServer = new FakeServer();
  readonly sequencer: WriteSequencer<Values>;
  functionSyncs = 0;
  readonly #scanner = new RequestScanner();
  readonly #writes: (() => void)[] = [];
  #pendingReads: PendingRead[] = [];
  #delivered = 0;
  #bucket = 0;

  readonly #hasStream: boolean;

  /** With `hasStream: false`, the source reports only modified keys, as with client tracking. */
  constructor({
    recopyKeysMax = 1000,
    bufferedBytesMax = 1_000_000,
    hasStream = true,
  }: {
    readonly recopyKeysMax?: number;
    readonly bufferedBytesMax?: number;
    readonly hasStream?: boolean;
  } = {}) {
    this.#hasStream = hasStream;
    this.sequencer = new WriteSequencer<Values>(hasStream ? 0 : null, {
      recopyKeysMax,
      bufferedBytesMax,
      frameBytesMax: 60,
      isMoving: (bytes, start, end) => keySlot(bytes, start, end) === MOVING_SLOT,
      output: {
        forward: (frame, keys) => {
          const args = this.#decodeArgs(frame);
          this.#writes.push(() => {
            try {
              this.destination.run(args);
            } catch {
              this.sequencer.onFailedWrite(keys);
            }
          });
        },
        syncFunctions: () => (this.functionSyncs += 1),
        findKeys: (frame) => {
          // In this simulation, the key of a module command is its first argument.
          const [, key = ''] = this.#decodeArgs(frame);
          this.#writes.push(() => this.sequencer.onKeysFound([key]));
        },
        replace: ({ keys }, values) => {
          this.#writes.push(() => {
            for (const key of keys) this.destination.restore(key, values.get(key) ?? null);
          });
        },
      },
    });
  }

  /** Starts following the source at its current offset. */
  begin(): void {
    this.#delivered = this.source.log.length;
    if (this.#hasStream) this.sequencer.receivedOffset = this.source.offset;
  }

  /** Delivers the next replicated command. Returns `false` if there is none. */
  stepStream(): boolean {
    const logged = this.source.log[this.#delivered];
    if (logged === undefined) return false;
    this.#delivered += 1;
    const { frame, offset } = logged;
    if (!this.#hasStream) {
      this.sequencer.onChanged(this.#decodeArgs(frame).filter((arg) => arg.includes('{')));
      return true;
    }
    this.#scanner.scan(frame, 0, frame.length);
    const { argc, argStart, argEnd } = this.#scanner;
    this.sequencer.onCommand({
      bytes: frame,
      start: 0,
      end: frame.length,
      offset,
      argc,
      argStart,
      argEnd,
    });
    return true;
  }

  /** Scans one bucket. As with SCAN, keys that exist throughout the scan are always found. */
  stepScan(): boolean {
    if (this.#bucket === BUCKETS) return false;
    const listed = [...this.source.keys.keys()].filter((key) => getBucket(key) === this.#bucket);
    const keys = listed.filter(isMoving);
    if (keys.length > 0) {
      this.sequencer.begin('scanned');
      this.#pendingReads.push({ batch: { keys, kind: 'scanned' }, reply: null });
    }
    this.#bucket += 1;
    if (this.#bucket === BUCKETS) this.sequencer.onScanComplete(this.source.offset);
    return true;
  }

  stepRecopy(): boolean {
    const batch = this.sequencer.beginRecopy(3);
    if (batch !== null) this.#pendingReads.push({ batch, reply: null });
    return batch !== null;
  }

  /** Executes the next requested read on the source. */
  stepRead(): boolean {
    const next = this.#pendingReads.find(({ reply }) => reply === null);
    if (next === undefined) return false;
    const values = new Map(next.batch.keys.map((key) => [key, this.source.dump(key)]));
    next.reply = { offset: this.source.offset, values };
    return true;
  }

  /** Delivers the next reply. */
  stepReply(): boolean {
    const [next] = this.#pendingReads;
    if (!next?.reply) return false;
    this.#pendingReads.shift();
    this.sequencer.onBatch(next.batch, next.reply.offset, next.reply.values);
    return true;
  }

  /** Drops all in-flight reads. */
  breakReads(): void {
    const lost = this.#pendingReads;
    this.#pendingReads = [];
    for (const { batch } of lost) this.sequencer.onLostBatch(batch);
  }

  /** Executes the next write on the destination. */
  stepWrite(): boolean {
    const write = this.#writes.shift();
    write?.();
    return write !== undefined;
  }

  /** Runs all steps, without new client writes, until nothing is left to do. */
  finish(): void {
    const steps = [
      () => this.stepStream(),
      () => this.stepScan(),
      () => this.stepRead(),
      () => this.stepReply(),
      () => this.stepWrite(),
      () => this.stepRecopy(),
    ];
    while (steps.some((step) => step()));
  }

  /** Describes the keys that are missing, different or unexpected on the destination. */
  findDifferences(): string[] {
    const keys = new Set([...this.source.keys.keys(), ...this.destination.keys.keys()]);
    return [...keys].flatMap((key) => {
      const expected = isMoving(key) ? this.source.read(key) : null;
      const copied = this.destination.read(key);
      return expected === copied ? [] : [`${key}: ${copied} instead of ${expected}`];
    });
  }

  #decodeArgs(frame: Buffer): string[] {
    this.#scanner.scan(frame, 0, frame.length);
    const { argc, argStart, argEnd } = this.#scanner;
    return Array.from({ length: argc }, (_, i) => frame.toString('latin1', argStart[i], argEnd[i]));
  }
}

/** Generates a command on a small set of keys, some of which are transferred. */
export function randomCommand(random: SeededRandom): string[] {
  const tag = random.pick(['in', 'in', 'out']);
  const key = (type: string): string => `${type}${random.int(4)}{${tag}}`;
  const member = `m${random.int(4)}`;
  const rank = `${random.int(3)}`;
  return random.pick([
    () => ['SET', key('s'), member],
    () => ['APPEND', key('s'), member],
    () => ['DEL', key(random.pick(['s', 'l', 'e', 'z'])), key('s')],
    () => ['RPUSH', key('l'), `${random.int(1000)}`],
    () => ['RPUSH', key('l'), `${random.int(1000)}`],
    () => ['LPOP', key('l')],
    () => ['LTRIM', key('l'), '0', `${random.int(3)}`],
    () => ['LSET', key('l'), `${random.int(2)}`, member],
    () => ['SADD', key('e'), member],
    () => ['MODULE.ADD', key('e'), member],
    () => ['SREM', key('e'), member],
    () => ['ZINCRBY', key('z'), `${random.int(5)}`, member],
    () => ['ZREM', key('z'), member],
    () => ['ZREMRANGEBYRANK', key('z'), rank, rank],
    () => ['RENAME', key('e'), key('e')],
    () => ['SMOVE', key('e'), key('e'), member],
    () => ['SUNIONSTORE', key('e'), key('e'), key('e')],
    () => ['RPOPLPUSH', key('l'), key('l')],
  ])();
}
