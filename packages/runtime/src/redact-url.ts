/** Hides the credentials in a URL, which may be malformed. */
export function redactUrl(url: string): string {
  return url.replace(/^(\w+:\/\/)?.*@/s, '$1(redacted)@');
}
