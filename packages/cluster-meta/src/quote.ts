const SHOWN_LENGTH_MAX = 64;

/** Quotes untrusted text for an error message, escaping control characters and truncating long input. */
export function quote(text: string): string {
  return text.length <= SHOWN_LENGTH_MAX
    ? JSON.stringify(text)
    : `${JSON.stringify(text.slice(0, SHOWN_LENGTH_MAX))}… (${text.length} characters)`;
}
