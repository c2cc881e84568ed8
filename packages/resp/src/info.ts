/** Parses the text of a reply to INFO into its fields by name. Section headings are left out. */
export function parseInfo(text: string): ReadonlyMap<string, string> {
  const fields = new Map<string, string>();
  const pattern = /^([^#:\r\n]+):(.*)$/gm;
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text))
    fields.set(match[1] ?? '', match[2] ?? '');
  return fields;
}
