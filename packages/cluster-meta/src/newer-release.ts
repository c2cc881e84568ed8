// Reading what a newer release has written. See "Compatibility between releases" in CONTRIBUTING.md.
//
// - An unknown field has no effect, and is written back unchanged, as in Protocol Buffers.
// - An unknown value of a known field makes its document unreadable, because a default could be unsafe.

/** Leaves room within the limit of a `LinkReport`. */
const REASON_LENGTH_MAX = 160;

/**
 * Carries the unknown fields of one kind of JSON object from its parser to its encoder. The parsed value has them under a
 * symbol of that kind, so object spread copies them, and no other encoder can publish them.
 */
export class UnknownFields {
  readonly #key = Symbol('unknown fields');
  readonly #known: ReadonlySet<string>;

  constructor(knownNames: Iterable<string>) {
    this.#known = new Set(knownNames);
  }

  /** Returns `parsed` together with the unknown fields of `json`. */
  attach<T extends object>(parsed: T, json: Record<string, unknown>): T {
    const entries = Object.entries(json).filter(([name]) => !this.#known.has(name));
    return entries.length === 0 ? parsed : { ...parsed, [this.#key]: Object.fromEntries(entries) };
  }

  /** Returns `json` together with the fields that were attached to `parsed`. */
  restore(json: Record<string, unknown>, parsed: object): Record<string, unknown> {
    const fields: unknown = Reflect.get(parsed, this.#key);
    return typeof fields === 'object' ? { ...json, ...fields } : json;
  }
}

/** Returns only the unknown fields of a parsed value. Spread them into a copy that is built field by field. */
export function pickUnknownFields(parsed: object = {}): object {
  const keys = Object.getOwnPropertySymbols(parsed);
  return Object.fromEntries(keys.map((key) => [key, Reflect.get(parsed, key)]));
}

/**
 * Words an unknown value in the same way for every component.
 * @param what Such as `the metadata of cluster demo`.
 * @param reason The parser's message, which names the field.
 */
export function describeNewerData(what: string, reason: string): string {
  return `a newer release of undermoon wrote ${what} (${reason.slice(0, REASON_LENGTH_MAX)})`;
}
