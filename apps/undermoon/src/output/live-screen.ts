import { stripVTControlCharacters } from 'node:util';

import { toPrintable } from './print.ts';

const CLEAR_DOWN = '\u001B[0J';
const LINE_UP = (count: number): string => (count > 0 ? `\u001B[${count}A\r` : '\r');

/** A region at the bottom of the terminal that is redrawn in place. */
export class LiveScreen {
  readonly #stream: NodeJS.WriteStream;
  #drawn: readonly string[] = [];

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
  }

  /** Replaces the previously drawn lines. */
  draw(lines: readonly string[]): void {
    // Clip to the terminal size: wrapped lines and lines that scrolled away cannot be overwritten.
    const { columns, rows } = this.#stream;
    const shown = lines.slice(0, Math.max(1, rows - 1)).map((line) => truncate(line, columns));
    if (shown.length === this.#drawn.length && shown.every((line, i) => line === this.#drawn[i]))
      return;
    this.#stream.write(
      `${LINE_UP(this.#drawn.length)}${CLEAR_DOWN}${shown.map((line) => `${line}\n`).join('')}`,
    );
    this.#drawn = shown;
  }

  /** Prints a line above the region. */
  printAbove(text: string): void {
    const kept = this.#drawn;
    this.#stream.write(`${LINE_UP(kept.length)}${CLEAR_DOWN}${toPrintable(text)}\n`);
    this.#drawn = [];
    this.draw(kept);
  }
}

/** Makes a line printable, and cuts it so that it does not wrap. A line that is cut loses its colors. */
export function truncate(text: string, columns: number): string {
  const line = toPrintable(text);
  const plain = stripVTControlCharacters(line);
  return plain.length < columns ? line : plain.slice(0, columns - 1);
}
