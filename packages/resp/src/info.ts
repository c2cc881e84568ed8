import { toBytes } from './arguments.ts';

/** Parses the text of a reply to INFO into its fields by name. Section headings are left out. */
export function parseInfo(info: string | Uint8Array): ReadonlyMap<string, string> {
  const text = typeof info === 'string' ? info : Buffer.from(toBytes('info', info)).toString();
  const fields = new Map<string, string>();
  const pattern = /^([^#:\r\n]+):(.*)$/gm;
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text))
    fields.set(match[1] ?? '', match[2] ?? '');
  return fields;
}
