import { ok, err, type Outcome } from '@undermoon/runtime';
import { matchesClientGlob } from '../protocol/glob.ts';

/**
 * The result of validating a value: a function that applies it, or the reason that Redis gives after "CONFIG SET
 * failed … - ".
 */
export type ConfigValueOutcome = Outcome<() => void, 'INVALID_VALUE'>;

/** A parameter of CONFIG GET and CONFIG SET. Secrets are never parameters, because clients must not read them. */
export interface ConfigParameter {
  /** The name that CONFIG GET shows. Lookups ignore case and treat `-` and `_` as equal. */
  readonly name: string;
  /** The description for the documentation, or `null` if a setting of the same name already describes it. */
  readonly description: string | null;
  readonly read: () => string;
  /**
   * Validates a new value and returns a function that applies it. For a read-only parameter, a string with the
   * reason instead.
   */
  readonly write: ((text: string) => ConfigValueOutcome) | string;
  /** Puts the cluster's stored value in force, or with `undefined`, the proxy's own again. */
  readonly useStored?: (text: string | undefined) => void;
  /** Makes a value that was found on a Redis server the proxy's own. A stored value still overrides it. */
  readonly useServerValue?: (text: string) => void;
}

export type ConfigSource = readonly ConfigParameter[];

/** The steps that apply a CONFIG SET, or the Redis error message without the "ERR " prefix. */
export type ConfigSetOutcome = Outcome<readonly (() => void)[], 'CONFIG_REFUSED'>;

const IMMUTABLE = "can't set immutable config";

export function readOnlyParameter(
  name: string,
  read: () => string,
  { description = null, reason = IMMUTABLE }: { description?: string | null; reason?: string } = {},
): ConfigParameter {
  return { name, description, read, write: reason };
}

export function integerParameter(options: {
  name: string;
  description?: string | undefined;
  min: number;
  max: number;
  read: () => number;
  write: (value: number) => void;
  /** Additional check for a value within range. Returns an error message, or `null` if the value is valid. */
  validate?: ((value: number) => string | null) | undefined;
}): ConfigParameter {
  const { name, description = null, min, max, read, write, validate = () => null } = options;
  return {
    name,
    description,
    read: () => String(read()),
    write: (input) => {
      const value = /^-?\d{1,19}$/.test(input) ? Number(input) : Number.NaN;
      if (!Number.isSafeInteger(value)) {
        return err('INVALID_VALUE', "argument couldn't be parsed into an integer");
      }
      if (value < min || value > max) {
        return err('INVALID_VALUE', `argument must be between ${min} and ${max} inclusive`);
      }
      const text = validate(value);
      return text === null ? ok(() => write(value)) : err('INVALID_VALUE', text);
    },
  };
}

/** Returns the parameters that differ between the standalone port and the cluster port. */
export function portParameters(isStandalone: boolean): ConfigSource {
  const description = '`yes` on the cluster port, `no` on the standalone port.';
  return [
    readOnlyParameter('cluster-enabled', () => (isStandalone ? 'no' : 'yes'), { description }),
  ];
}

/**
 * The parameters that match any of the patterns, as [name, value]. As in Redis, a name without wildcards is returned
 * as it was typed, and each parameter is listed once.
 */
export function readConfig(
  source: ConfigSource,
  patterns: readonly string[],
): readonly (readonly [name: string, value: string])[] {
  const found = new Map<ConfigParameter, string>();
  for (const pattern of patterns) {
    for (const parameter of source) {
      if (found.has(parameter)) continue;
      if (isGlobFor(pattern, parameter.name)) found.set(parameter, parameter.name);
      else if (isSameName(pattern, parameter.name)) found.set(parameter, pattern);
    }
  }
  return [...found].map(([parameter, name]) => [name, parameter.read()] as const);
}

function isGlobFor(pattern: string, name: string): boolean {
  if (!/[*?[\\]/.test(pattern)) return false;
  return matchesClientGlob(Buffer.from(pattern.toLowerCase()), Buffer.from(name.toLowerCase()));
}

/** Validates all values without applying any. The caller must run the returned steps. */
export function planConfigSet(source: ConfigSource, args: readonly string[]): ConfigSetOutcome {
  if (args.length % 2 !== 0) return err('CONFIG_REFUSED', 'syntax error');
  const requested = new Map<ConfigParameter, string>();
  for (let i = 0; i < args.length; i += 2) {
    const name = args[i] ?? '';
    const parameter = source.find((candidate) => isSameName(candidate.name, name));
    if (parameter === undefined) {
      const text = `Unknown option or number of arguments for CONFIG SET - '${name}'`;
      return err('CONFIG_REFUSED', text);
    }
    if (typeof parameter.write === 'string') return rejectValue(name, parameter.write);
    if (requested.has(parameter)) return rejectValue(name, 'duplicate parameter');
    requested.set(parameter, args[i + 1] ?? '');
  }
  const steps: (() => void)[] = [];
  for (const [parameter, text] of requested) {
    // Only narrows the type: read-only parameters were rejected above.
    if (typeof parameter.write === 'string') continue;
    const outcome = parameter.write(text);
    if (!outcome.ok) return rejectValue(parameter.name, outcome.message);
    steps.push(outcome.value);
  }
  return ok(steps);
}

function rejectValue(name: string, reason: string): ConfigSetOutcome {
  return err('CONFIG_REFUSED', formatSetFailure(name, reason));
}

/** Formats the error of Redis for a rejected parameter, without the "ERR " prefix. */
export function formatSetFailure(name: string, reason: string): string {
  return `CONFIG SET failed (possibly related to argument '${name}') - ${reason}`;
}

/** Checks whether two names refer to the same parameter. */
export function isSameName(one: string, other: string): boolean {
  return foldName(one) === foldName(other);
}

/** Returns the canonical spelling of a parameter name: lower case, with hyphens. */
export function foldName(name: string): string {
  return name.toLowerCase().replaceAll('_', '-');
}
