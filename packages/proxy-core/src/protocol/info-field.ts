/** Returns one field of a reply to INFO. For a few fields, that is much cheaper than `parseInfo`. */
export function findInfoField(info: string, name: string): string | undefined {
  const label = `${name}:`;
  // `+ 1` skips the line break. It also turns "not found" into 0, which `|| -1` turns back.
  const start = info.startsWith(label) ? 0 : info.indexOf(`\n${label}`) + 1 || -1;
  if (start < 0) return undefined;
  const end = info.indexOf('\n', start);
  return info.slice(start + label.length, end < 0 ? undefined : end).trimEnd();
}
