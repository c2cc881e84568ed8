import { RequestScanner } from '@undermoon/resp';
import { keySlotOf } from '@undermoon/slots';
import type { SeededRandom } from '@undermoon/testkit';
import { CopyOrder, type Batch } from '../src/copy-order.ts';
import { ToyServer, type Value } from './toy-server.ts';

type Values = ReadonlyMap<string, Value | null>;

interface Asked {
  readonly batch: Batch;
  /** What the source answered, once it has. */
  answer: { readonly offset: number; readonly values: Values } | null;
}

const BUCKETS = 8;
const MOVING_SLOT = keySlotOf('{in}');

const bucketOf = (key: string): number =>
  Array.from(key).reduce((sum, letter) => sum * 31 + letter.charCodeAt(0), 7) % BUCKETS;
const isMoving = (key: string): boolean => keySlotOf(key) === MOVING_SLOT;

/**
 * A copy between two toy servers in which everything takes its time: the stream, the answers of the source, the writes
 * at the destination. Each `step…` lets one of them go on; who goes on when is for the caller to choose.
 */
export class ToyCopy {
  readonly source: ToyServer = new ToyServer();
  readonly destination: ToyServer = new ToyServer();
  readonly order: CopyOrder<Values>;
  functionSyncs = 0;
  readonly #scanner = new RequestScanner();
  readonly #writes: (() => void)[] = [];
  #asked: Asked[] = [];
  #delivered = 0;
  #bucket = 0;

  readonly #hasStream: boolean;

  /** `hasStream`: the source tells its writes, not only which keys they change. */
  constructor({
    recopyKeysMax = 1000,
    heldBytesMax = 1_000_000,
    hasStream = true,
  }: {
    readonly recopyKeysMax?: number;
    readonly heldBytesMax?: number;
    readonly hasStream?: boolean;
  } = {}) {
    this.#hasStream = hasStream;
    this.order = new CopyOrder<Values>(hasStream ? 0 : null, {
      recopyKeysMax,
      heldBytesMax,
      frameBytesMax: 60,
      isMoving: (slot) => slot === MOVING_SLOT,
      output: {
        forward: (frame, keys) => {
          const words = this.#wordsOf(frame);
          this.#writes.push(() => {
            try {
              this.destination.run(words);
            } catch {
              this.order.onFailedWrite(keys);
            }
          });
        },
        syncFunctions: () => (this.functionSyncs += 1),
        findKeys: (frame) => {
          // As the servers' modules in this toy: the key is the second word.
          const [, key = ''] = this.#wordsOf(frame);
          this.#writes.push(() => this.order.onKeysFound([key]));
        },
        replace: ({ keys }, values) => {
          this.#writes.push(() => {
            for (const key of keys) this.destination.restore(key, values.get(key) ?? null);
          });
        },
      },
    });
  }

  /** The source begins to be followed where it is now. */
  begin(): void {
    this.#delivered = this.source.log.length;
    if (this.#hasStream) this.order.arrivedOffset = this.source.offset;
  }

  /** The next command of the stream arrives. False when there is none. */
  stepStream(): boolean {
    const logged = this.source.log[this.#delivered];
    if (logged === undefined) return false;
    this.#delivered += 1;
    const { frame, offset } = logged;
    if (!this.#hasStream) {
      this.order.onChanged(this.#wordsOf(frame).filter((word) => word.includes('{')));
      return true;
    }
    this.#scanner.scan(frame, 0, frame.length);
    const { argc, argStart, argEnd } = this.#scanner;
    this.order.onCommand({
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

  /** Lists some more keys of the source, as SCAN does: what is there all the time is listed. */
  stepScan(): boolean {
    if (this.#bucket === BUCKETS) return false;
    const listed = [...this.source.keys.keys()].filter((key) => bucketOf(key) === this.#bucket);
    const keys = listed.filter(isMoving);
    if (keys.length > 0) {
      this.order.begin('listed');
      this.#asked.push({ batch: { keys, kind: 'listed' }, answer: null });
    }
    this.#bucket += 1;
    if (this.#bucket === BUCKETS) this.order.onListed(this.source.offset);
    return true;
  }

  stepRecopy(): boolean {
    const batch = this.order.beginRecopy(3);
    if (batch !== null) this.#asked.push({ batch, answer: null });
    return batch !== null;
  }

  /** The source reads the keys of the next batch that it was asked for. */
  stepRead(): boolean {
    const next = this.#asked.find(({ answer }) => answer === null);
    if (next === undefined) return false;
    const values = new Map(next.batch.keys.map((key) => [key, this.source.dump(key)]));
    next.answer = { offset: this.source.offset, values };
    return true;
  }

  /** The next answer arrives. */
  stepAnswer(): boolean {
    const [next] = this.#asked;
    if (!next?.answer) return false;
    this.#asked.shift();
    this.order.onBatch(next.batch, next.answer.offset, next.answer.values);
    return true;
  }

  /** The connection over which batches are read breaks. */
  breakReads(): void {
    const lost = this.#asked;
    this.#asked = [];
    for (const { batch } of lost) this.order.onLostBatch(batch);
  }

  /** The destination executes the next write. */
  stepWrite(): boolean {
    const write = this.#writes.shift();
    write?.();
    return write !== undefined;
  }

  /** Lets everything but clients go on until nothing is left to do. */
  finish(): void {
    const steps = [
      () => this.stepStream(),
      () => this.stepScan(),
      () => this.stepRead(),
      () => this.stepAnswer(),
      () => this.stepWrite(),
      () => this.stepRecopy(),
    ];
    while (steps.some((step) => step()));
  }

  /** Every key that should be at the destination or is there, with both values. */
  differences(): string[] {
    const keys = new Set([...this.source.keys.keys(), ...this.destination.keys.keys()]);
    return [...keys].flatMap((key) => {
      const wanted = isMoving(key) ? this.source.read(key) : null;
      const copied = this.destination.read(key);
      return wanted === copied ? [] : [`${key}: ${copied} instead of ${wanted}`];
    });
  }

  #wordsOf(frame: Buffer): string[] {
    this.#scanner.scan(frame, 0, frame.length);
    const { argc, argStart, argEnd } = this.#scanner;
    return Array.from({ length: argc }, (_, i) => frame.toString('latin1', argStart[i], argEnd[i]));
  }
}

/** A command on a few keys, of which some move. */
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
