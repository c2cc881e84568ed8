import { isJsonObject } from '@undermoon/cluster-meta';

/** Checks whether the `format` of a parsed file is a later version of `known`, such as `undermoon-run-1`. */
export function isNewerFormat(content: unknown, known: string): boolean {
  const format = isJsonObject(content) ? content['format'] : null;
  const prefix = known.replace(/\d+$/, '');
  if (typeof format !== 'string' || !format.startsWith(prefix)) return false;
  return Number(format.slice(prefix.length)) > Number(known.slice(prefix.length));
}
