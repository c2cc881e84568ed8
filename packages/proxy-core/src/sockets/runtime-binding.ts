/**
 * Returns the members of an internal Node.js binding, or `null` if it is unavailable. Bindings are not a public
 * API, so callers must validate each member.
 */
export function loadBinding(name: string): ReadonlyMap<string, unknown> | null {
  const load: unknown = Reflect.get(process, 'binding');
  if (typeof load !== 'function') return null;
  try {
    const binding: unknown = Reflect.apply(load, process, [name]);
    if (typeof binding !== 'object' || binding === null) return null;
    return new Map<string, unknown>(Object.entries(binding));
  } catch {
    // Any error means that the binding is unavailable.
    return null;
  }
}

export function hasMethods(value: unknown, names: readonly string[]): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return names.every((name) => typeof Reflect.get(value, name) === 'function');
}
