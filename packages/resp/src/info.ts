/** Parses the text of a reply to INFO into its fields by name. Section headings are left out. */
export function parseInfo(text: string): ReadonlyMap<string, string> {
  const lines = text.matchAll(/^([^#:\r\n]+):(.*)$/gm);
  return new Map(Array.from(lines, ([, name = '', value = '']) => [name, value]));
}
