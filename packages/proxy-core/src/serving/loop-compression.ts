import type { CompressionStrategy } from '@undermoon/cluster-meta';
import { getErrorMessage, type Logger } from '@undermoon/runtime';
import type { Compression, ValueCodec } from '../protocol/compressed-arguments.ts';
import { loadZstdCodec } from './zstd-codec.ts';

/** The compression state of one event loop. The codec is loaded lazily, when a cluster first enables compression. */
export class LoopCompression {
  /** `null` if compression is disabled. */
  current: Compression | null = null;
  readonly #logger: Logger;
  readonly #onLoaded: () => void;
  /** `null` until it has loaded. It is kept when compression is disabled again. */
  #codec: ValueCodec | null = null;
  /** Why the last attempt to load the codec failed, or `null`. */
  #failure: string | null = null;
  #isLoading = false;

  /** @param onLoaded Called when loading has finished, so that commands waiting for the codec can resume. */
  constructor(logger: Logger, onLoaded: () => void) {
    this.#logger = logger;
    this.#onLoaded = onLoaded;
  }

  use(strategy: CompressionStrategy): void {
    if (strategy === (this.current?.strategy ?? 'disabled')) return;
    if (strategy === 'disabled') this.current = null;
    else {
      this.current = { strategy, codec: this.#codec, failure: this.#failure };
      if (this.#codec === null && !this.#isLoading) void this.#load();
    }
  }

  async #load(): Promise<void> {
    this.#isLoading = true;
    try {
      this.#codec = await loadZstdCodec();
      this.#failure = null;
    } catch (error) {
      this.#failure = getErrorMessage(error);
      this.#logger.error({ reason: this.#failure }, 'failed to load the compression codec');
    }
    this.#isLoading = false;
    const { current } = this;
    if (current === null) return;
    this.current = { ...current, codec: this.#codec, failure: this.#failure };
    this.#onLoaded();
  }
}
