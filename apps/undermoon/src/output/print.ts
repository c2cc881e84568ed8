/** Printed instead of an empty cluster list. */
export const NO_CLUSTERS = 'no clusters yet: undermoon cluster create NAME --shards 3';

/** Printed instead of an empty proxy list. */
export const NO_PROXIES =
  'no proxies yet: undermoon proxy add HOST:PORT --redis HOST:PORT,HOST:PORT';

/** Formats a warning in one line. */
export function formatWarning(warning: {
  readonly message: string;
  readonly fix?: string;
}): string {
  return `warning  ${warning.message}${warning.fix === undefined ? '' : `. ${warning.fix}`}`;
}

/** Prints one JSON document on stdout. */
export function printJson(value: unknown): void {
  process.stdout.write(`${JSON.stringify(value)}\n`);
}

/** Replaces every control character, so that a name can neither color its line nor start a new one. */
export function toPlainText(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Bidi_C}\p{Zl}\p{Zp}]/gu, '\uFFFD');
}

/** Replaces control characters, which names and messages from servers may contain. It keeps lines, tabs and the colors of `paint`. */
export function toPrintable(text: string): string {
  // oxlint-disable-next-line no-control-regex -- colors start with ESC
  return text.replaceAll(/(?![\n\t]|\u001B\[(?:[012]|22|3[1239])m)[\p{Cc}\p{Bidi_C}]/gu, '\uFFFD');
}

/** Prints lines on stdout. */
export function printText(text: string): void {
  process.stdout.write(`${toPrintable(text)}\n`);
}

/** Checks whether stdout is a color terminal and `NO_COLOR` is unset. */
export function hasColor(env: Readonly<Record<string, string | undefined>>): boolean {
  return process.stdout.isTTY && env['NO_COLOR'] === undefined && env['TERM'] !== 'dumb';
}
