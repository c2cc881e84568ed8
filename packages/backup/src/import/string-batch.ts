import { Buffer } from 'node:buffer';

import { CommandBuffer, toView } from './command-buffer.ts';

/** Larger batches are no faster, and make a server's other clients wait longer. */
const KEYS_MAX = 128;
const BYTES_MAX = 16 * 1024;
/** Room for the lengths and line ends of a key and its value, or for the head of the command. */
const FRAMING_BYTES_MAX = 48;
const FILTER_SIZE = 1 << 14;

/** The bytes `bytes[start, end)`. */
export interface ByteRange {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

/** Collects strings for one MSET or MSETNX, which costs a master and its replicas much less than one SET for each. */
export class StringBatch {
  count = 0;
  readonly #pairs = new CommandBuffer(2 * BYTES_MAX);
  /** By the hash of a name, the last batch that had one. MSETNX would not report a key that it gets twice. */
  readonly #filter = new Uint32Array(FILTER_SIZE);
  #batchNumber = 1;

  /** Returns `false` if the batch is full or may have this name already. An empty one takes any key. */
  add(name: Buffer, start: number, end: number, value: ByteRange): boolean {
    const pairs = this.#pairs;
    if (this.count === KEYS_MAX || pairs.length >= BYTES_MAX) return false;
    let hash = 0;
    for (let at = start; at < end; at++) hash = (Math.imul(hash, 31) + name[at]!) | 0;
    const index = hash & (FILTER_SIZE - 1);
    if (this.#filter[index] === this.#batchNumber) return false;
    this.#filter[index] = this.#batchNumber;
    pairs.reserve(FRAMING_BYTES_MAX + end - start + value.end - value.start);
    pairs.writeBulk(name, start, end);
    pairs.writeBulk(value.bytes, value.start, value.end);
    this.count++;
    return true;
  }

  /** Adds the batch to `commands`, and starts the next. */
  moveTo(commands: CommandBuffer, command: 'MSET' | 'MSETNX'): void {
    commands.reserve(FRAMING_BYTES_MAX + this.#pairs.length);
    const head = `*${1 + 2 * this.count}\r\n$${command.length}\r\n${command}\r\n`;
    commands.writeView(toView(Buffer.from(head)));
    this.#pairs.moveTo(commands);
    this.count = 0;
    this.#batchNumber++;
  }
}
