/** Quotes one argument for a POSIX shell, unless it needs no quotes. */
export function quoteForShell(text: string): string {
  return /^[\w.:,@/-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
