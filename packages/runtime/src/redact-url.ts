/** Hides the credentials and the query of a URL, which may be malformed. */
export function redactUrl(url: string): string {
  const [, scheme = '', rest = ''] = /^([\w+]+:\/\/)?(.*)$/s.exec(url) ?? [];
  // After a "?", an "@" may end a login or be part of a password in the query.
  if (/\?.*@/s.test(rest)) return `${scheme}(redacted)`;
  return scheme + rest.replace(/^.*@/s, '(redacted)@').replace(/\?.*/s, '?(redacted)');
}
