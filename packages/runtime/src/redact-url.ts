/** Hides the credentials and the query of a URL, which may be malformed. */
export function redactUrl(url: string): string {
  const [, scheme = '', rest = ''] = /^([\w+]+:\/\/)?(.*)$/s.exec(url) ?? [];
  // A query or a .NET connection string may have a password, so an "@" after its start need not end a login.
  if (/(?:\?|,\s*password\s*=).*@/is.test(rest)) return `${scheme}(redacted)`;
  const shown = rest.replace(/^.*@/s, '(redacted)@');
  return scheme + shown.replace(/(\?|,\s*password\s*=).*/is, '$1(redacted)');
}
