import type { Buffer } from 'node:buffer';
import { corruptSnapshot } from './errors.ts';
import { InputBuffer } from './input-buffer.ts';
import type { RdbEntry } from './rdb-entry.ts';
import { RdbReader } from './rdb-reader.ts';

/**
 * An item of an RDB file. An entry is valid only until the next item is requested. `field` is an auxiliary field such
 * as `redis-ver`. `module-data` comes last, if the file has data that modules keep outside of values, which is skipped.
 */
export type RdbItem =
  | { readonly type: 'key'; readonly entry: RdbEntry }
  | { readonly type: 'function'; readonly library: Buffer }
  | { readonly type: 'field'; readonly name: string; readonly value: string }
  | { readonly type: 'module-data' };

const MIB = 1024 * 1024;
/** The default `proto-max-bulk-len`, above which RESTORE would reject a value. */
const VALUE_BYTES_MAX = 512 * MIB;
const LIMITS = {
  stringBytesMax: VALUE_BYTES_MAX,
  textBytesMax: 64 * MIB,
  wholeValueBytesMax: VALUE_BYTES_MAX,
  acceptsParts: false,
};

/**
 * Reads an RDB file, such as `fs.createReadStream('dump.rdb')`. The checksum is verified after the last item.
 * @throws ReplicationError if the data is truncated, corrupt or of an unknown format, has a value above 512 MiB, or
 * continues after the snapshot, as an append-only file does.
 */
export async function* readRdb(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<RdbItem> {
  for await (const items of readRdbBatches(chunks)) yield* items;
}

/**
 * Like `readRdb`, but faster, because it yields the items of each chunk together. They are parsed as you iterate, so
 * finish each batch before you request the next.
 */
export async function* readRdbBatches(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Iterable<RdbItem>> {
  const input = new InputBuffer();
  const reader = new RdbReader(input, LIMITS);
  const key: RdbItem = { type: 'key', entry: reader.entry };
  let isComplete = false;
  function* parse(chunk: Uint8Array): Generator<RdbItem> {
    if (!ArrayBuffer.isView(chunk))
      throw new TypeError('expected a stream of Buffers, such as createReadStream(path)');
    for (let at = 0; at < chunk.length;) {
      at += input.append(chunk, at);
      while (!isComplete) {
        const event = reader.next();
        if (event === 'more') break;
        if (event === 'entry') yield key;
        if (event === 'function') yield { type: 'function', library: reader.metadata.library };
        if (event === 'field')
          yield {
            type: 'field',
            name: reader.metadata.fieldName,
            value: reader.metadata.fieldValue,
          };
        isComplete = event === 'end';
      }
      if (isComplete && input.start < input.end)
        throw corruptSnapshot('data follows its end, as in an append-only file');
    }
  }
  for await (const chunk of chunks) yield parse(chunk);
  if (!isComplete) throw corruptSnapshot('it is truncated');
  if (reader.hasSkippedModuleData) yield [{ type: 'module-data' }];
}
