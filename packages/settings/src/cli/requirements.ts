/** Declares that some settings or flags have an effect only in a certain combination. */
export interface Requirement<Input, Name = string> {
  /** The keys of the settings, or the names of the flags. */
  readonly names: readonly Name[];
  /** Checks whether they have an effect. */
  isMet(input: Input): boolean;
  /** Completes the sentence "… has no effect", as in `without cache_keys`. */
  readonly otherwise: string;
  /** Refuses to run instead of warning. Not for combinations that undermoon 0.6 accepts. Default: `false`. */
  readonly isError?: boolean;
}

/**
 * Describes each setting or flag that is given but has no effect, by the first requirement that it fails.
 * @param given Maps the name of each one that the user has set to its spelling in messages.
 */
export function checkRequirements<Input>(
  requirements: readonly Requirement<Input, PropertyKey>[],
  input: Input,
  given: ReadonlyMap<string, string>,
): Record<'errors' | 'warnings', string[]> {
  const errors: string[] = [];
  const warnings: string[] = [];
  for (const [name, label] of given) {
    const unmet = requirements.find((each) => each.names.includes(name) && !each.isMet(input));
    if (unmet === undefined) continue;
    (unmet.isError ? errors : warnings).push(`${label} has no effect ${unmet.otherwise}`);
  }
  return { errors, warnings };
}
