import type { Logger } from '../logger.ts';
import { getErrorMessage } from '../error-details.ts';

const CHECK_INTERVAL_MS = 1000;

/**
 * A value that is derived from a few small files. They are read again on use, at most once a second. Unlike a file
 * watcher, this needs no cleanup, and it follows the symbolic links that Kubernetes swaps in a Secret volume.
 */
export class ReloadingFiles<T> {
  readonly #files: readonly string[];
  readonly #parse: (texts: readonly string[]) => T;
  readonly #logger: Logger;
  readonly #readFile: (file: string) => string;
  #texts: readonly string[];
  #value: T;
  #checkedAt = performance.now();
  #lastError = '';

  /** Throws if a file cannot be read or `parse` throws. On a reload, such errors are logged and the old value stays. */
  constructor(
    files: readonly string[],
    parse: (texts: readonly string[]) => T,
    logger: Logger,
    readFile: (file: string) => string,
  ) {
    this.#readFile = readFile;
    this.#files = files;
    this.#parse = parse;
    this.#logger = logger;
    this.#texts = this.#read();
    this.#value = parse(this.#texts);
  }

  get value(): T {
    if (performance.now() - this.#checkedAt >= CHECK_INTERVAL_MS) this.#reload();
    return this.#value;
  }

  #read(): readonly string[] {
    return this.#files.map((file) => this.#readFile(file));
  }

  #reload(): void {
    const files = this.#files;
    try {
      const texts = this.#read();
      if (texts.some((text, index) => text !== this.#texts[index])) {
        this.#value = this.#parse(texts);
        this.#texts = texts;
        this.#logger.info({ files }, 'reloaded credentials');
      }
      this.#lastError = '';
    } catch (cause) {
      const error = getErrorMessage(cause);
      if (error !== this.#lastError) {
        this.#logger.error(
          { files, error },
          'cannot reload credentials; keeping the previous ones',
        );
      }
      this.#lastError = error;
    }
    this.#checkedAt = performance.now();
  }
}
