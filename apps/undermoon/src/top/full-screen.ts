import { truncate } from '../output/live-screen.ts';

/** Switches to the alternate screen, hides the cursor and disables line wrapping. */
const ENTER = '\u001B[?1049h\u001B[?25l\u001B[?7l';
const LEAVE = '\u001B[?7h\u001B[?25h\u001B[?1049l';
const HOME = '\u001B[H';
const CLEAR_RIGHT = '\u001B[K';
const CLEAR_DOWN = '\u001B[J';
/** In raw mode, Ctrl-C and Ctrl-D arrive as characters. */
const QUIT_KEYS = ['q', 'Q', '\u0003', '\u0004'];

type Render = (size: { readonly columns: number; readonly rows: number }) => readonly string[];

/** Takes over the terminal until `close` is called or the process exits. */
export class FullScreen {
  readonly #input: NodeJS.ReadStream;
  readonly #output: NodeJS.WriteStream;
  readonly #onKey: (data: Buffer) => void;
  #render: Render = () => ['Connecting...'];

  constructor(input: NodeJS.ReadStream, output: NodeJS.WriteStream, onQuit: () => void) {
    this.#input = input;
    this.#output = output;
    this.#onKey = (data) => {
      if (QUIT_KEYS.some((key) => data.includes(key))) onQuit();
    };
    // Reading fails once the terminal has hung up.
    if (input.isTTY) input.on('error', onQuit).setRawMode(true).on('data', this.#onKey);
    output.on('resize', this.#draw).write(ENTER);
    process.on('exit', this.close);
    this.#draw();
  }

  /** Draws the lines that `render` returns, now and whenever the terminal is resized. */
  show(render: Render): void {
    this.#render = render;
    this.#draw();
  }

  /** Restores the terminal. */
  readonly close = (): void => {
    process.off('exit', this.close);
    this.#output.off('resize', this.#draw).write(LEAVE);
    if (this.#input.isTTY) this.#input.off('data', this.#onKey).setRawMode(false).pause();
  };

  readonly #draw = (): void => {
    // A terminal of unknown size reports 0.
    const [columns, rows] = [this.#output.columns || 80, this.#output.rows || 24];
    const lines = this.#render({ columns, rows }).slice(0, rows);
    const text = lines.map((line) => truncate(line, columns) + CLEAR_RIGHT).join('\r\n');
    this.#output.write(HOME + text + CLEAR_DOWN);
  };
}
