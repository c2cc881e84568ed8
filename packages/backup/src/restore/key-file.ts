import type { Buffer } from 'node:buffer';
import { once } from 'node:events';
import { createWriteStream, type WriteStream } from 'node:fs';
import { finished } from 'node:stream/promises';
import type { ClientKey } from '@undermoon/migration';

import { RdbWriter, type RdbEntry } from '@undermoon/replication-stream';
import { FILE_MODE } from '@undermoon/runtime/node';

import type { BackupError } from '../errors.ts';
import { createFileError } from '../replay/private-directory.ts';

export interface Output {
  readonly file: string;
  /** A file for an import is neither compressed nor synced, and its values must fit in a RESTORE command. */
  readonly isForImport: boolean;
}

const BUFFERED_BYTES_MAX = 8 * 1024 * 1024;

/** An RDB file that is being written. */
export class KeyFile {
  readonly writer: RdbWriter;
  readonly version: number;
  /** Resolves when the file is closed, with the error if it is incomplete. */
  readonly closed: Promise<BackupError | null>;
  /** The source of the keys, which is paused while the disk is behind. */
  source: { pause(): void; resume(): void } | null = null;
  readonly #stream: WriteStream;

  constructor({ file, isForImport }: Output, version: number) {
    this.version = version;
    this.#stream = createWriteStream(file, {
      mode: FILE_MODE,
      flush: !isForImport,
      highWaterMark: BUFFERED_BYTES_MAX,
    });
    this.#stream.on('drain', () => this.source?.resume());
    this.closed = finished(this.#stream).then(
      () => null,
      (cause: unknown) => createFileError(file, cause),
    );
    this.writer = new RdbWriter(version, (bytes) => {
      if (!this.#stream.write(bytes)) this.source?.pause();
    });
  }

  /** Starts a key. Its value must follow. */
  writeKey(value: Pick<RdbEntry, 'type'>, key: ClientKey, expiresAt: number): void {
    this.writer.writeKey(value, key.database, key.key, expiresAt);
  }

  /** Adds an encoded value, or its next part. */
  writeBytes(valueBytes: Buffer): void {
    this.writer.writeValue({ valueBytes, valueStart: 0, valueEnd: valueBytes.length });
  }

  /** Waits until the disk has caught up or failed. */
  async drain(): Promise<void> {
    if (this.#stream.writableNeedDrain) await once(this.#stream, 'drain').catch(() => undefined);
  }

  /** @throws BackupError FILE */
  async finish(): Promise<void> {
    this.writer.end();
    this.#stream.end();
    const error = await this.closed;
    if (error !== null) throw error;
  }

  async close(): Promise<void> {
    this.#stream.destroy();
    await this.closed;
  }
}
