import { applyConfigField, resetConfigField } from '../cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig } from '../cluster-config.ts';
import { quote } from '../quote.ts';
import { ArgsError, type ArgCursor } from './arg-cursor.ts';

const WARNINGS_SHOWN_MAX = 5;

/** A leniently parsed configuration, with a warning if any field was ignored. */
export interface LenientConfig {
  readonly config: ClusterConfig;
  readonly configWarning: string | null;
}

/**
 * Reads `<field> <value>` pairs up to the next section or the end. For forward compatibility, unknown fields are
 * skipped and invalid values are replaced by their defaults; the warning reports both.
 */
export function readConfig(
  cursor: ArgCursor,
  isSectionEnd: (arg: string) => boolean,
): LenientConfig {
  let config = DEFAULT_CLUSTER_CONFIG;
  const errors: string[] = [];
  let errorCount = 0;
  for (let field = cursor.peek(); field !== undefined; field = cursor.peek()) {
    if (isSectionEnd(field)) break;
    cursor.next();
    const value = cursor.next();
    if (value === undefined) throw new ArgsError(`config: field ${quote(field)} has no value`);
    const changed = applyConfigField(config, field, value);
    if (changed.ok) config = changed.value;
    else {
      errorCount += 1;
      if (errorCount <= WARNINGS_SHOWN_MAX) errors.push(changed.message);
      if (changed.code === 'INVALID_VALUE') config = resetConfigField(config, field);
    }
  }
  return { config, configWarning: configWarning(errors, errorCount) };
}

/** Summarizes the first few errors in one message. Returns `null` if there are none. */
export function configWarning(
  errors: readonly string[],
  errorCount: number = errors.length,
): string | null {
  if (errorCount === 0) return null;
  const more = errorCount - WARNINGS_SHOWN_MAX;
  const shown = errors.slice(0, WARNINGS_SHOWN_MAX).join('; ');
  return `ignored invalid config: ${shown}${more > 0 ? `; and ${more} more` : ''}`;
}
