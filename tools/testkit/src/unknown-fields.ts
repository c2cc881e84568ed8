/** The field that `addUnknownFields` adds. */
export const UNKNOWN_FIELD = 'from_next_release';

/**
 * Returns a copy of a JSON value in which every object has one more field, as if a newer release had written it.
 * @param except Matches the paths of the objects to leave alone, such as `/clusters` for a map by name.
 */
export function addUnknownFields<T>(value: T, except?: RegExp): T;
export function addUnknownFields(value: unknown, except = /(?!)/): unknown {
  const visit = (each: unknown, path: string): unknown => {
    if (typeof each !== 'object' || each === null) return each;
    if (Array.isArray(each)) return each.map((item) => visit(item, path));
    const entries = Object.entries(each).map(([key, item]) => [key, visit(item, `${path}/${key}`)]);
    return Object.fromEntries(except.test(path) ? entries : [...entries, [UNKNOWN_FIELD, path]]);
  };
  return visit(value, '');
}
