const LINES = 15;

/** Returns the last lines of a log. */
export function lastLines(text: string): string {
  return text.trimEnd().split('\n').slice(-LINES).join('\n');
}
