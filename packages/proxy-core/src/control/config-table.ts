import { accept, refuse, type Outcome } from '@undermoon/runtime';
import { matchesGlob } from '../protocol/glob.ts';

/** The result of checking a value: what makes it effective, or Redis' text after "CONFIG SET failed … - ". */
export type ConfigValueOutcome = Outcome<() => void, 'INVALID_VALUE'>;

/** One parameter of CONFIG GET and CONFIG SET. Secrets are no parameters, because clients must not read them. */
export interface ConfigParameter {
  /** The name as CONFIG GET shows it. For look-ups, case is ignored, and `-` and `_` are the same. */
  readonly name: string;
  /** The description in the documentation; null: it is a setting of the same name, which is described there. */
  readonly meaning: string | null;
  readonly read: () => string;
  /**
   * Checks a new value and returns what makes it effective. A text: why the parameter cannot be changed at run time.
   */
  readonly write: ((text: string) => ConfigValueOutcome) | string;
}

export type ConfigSource = readonly ConfigParameter[];

/** Why CONFIG SET changed nothing. The message is Redis' text without "ERR ". */
export type ConfigSetOutcome = Outcome<readonly (() => void)[], 'CONFIG_REFUSED'>;

const IMMUTABLE = "can't set immutable config";

export function readOnlyParameter(
  name: string,
  read: () => string,
  { meaning = null, reason = IMMUTABLE }: { meaning?: string | null; reason?: string } = {},
): ConfigParameter {
  return { name, meaning, read, write: reason };
}

export function integerParameter(options: {
  name: string;
  meaning?: string | undefined;
  min: number;
  max: number;
  read: () => number;
  write: (value: number) => void;
  /** Why a value is refused although it is within the limits; null: it is accepted. */
  fault?: ((value: number) => string | null) | undefined;
}): ConfigParameter {
  const { name, meaning = null, min, max, read, write, fault = () => null } = options;
  return {
    name,
    meaning,
    read: () => String(read()),
    write: (given) => {
      const value = /^-?\d{1,19}$/.test(given) ? Number(given) : Number.NaN;
      if (!Number.isSafeInteger(value)) {
        return refuse('INVALID_VALUE', "argument couldn't be parsed into an integer");
      }
      if (value < min || value > max) {
        return refuse('INVALID_VALUE', `argument must be between ${min} and ${max} inclusive`);
      }
      const text = fault(value);
      return text === null ? accept(() => write(value)) : refuse('INVALID_VALUE', text);
    },
  };
}

/** Parameters whose value depends on whether the client sees one Redis server or a cluster. */
export function portParameters(isPlain: boolean): ConfigSource {
  const meaning = '`yes` on the cluster port, `no` where clients see one Redis server.';
  return [readOnlyParameter('cluster-enabled', () => (isPlain ? 'no' : 'yes'), { meaning })];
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
  return /[*?[\\]/.test(pattern) && matchesGlob(pattern.toLowerCase(), name.toLowerCase());
}

/** Checks all values before any becomes effective. The caller has to run the steps that are returned. */
export function planConfigSet(source: ConfigSource, words: readonly string[]): ConfigSetOutcome {
  if (words.length % 2 !== 0) return refuse('CONFIG_REFUSED', 'syntax error');
  const wanted = new Map<ConfigParameter, string>();
  for (let i = 0; i < words.length; i += 2) {
    const name = words[i] ?? '';
    const parameter = source.find((candidate) => isSameName(candidate.name, name));
    if (parameter === undefined) {
      const text = `Unknown option or number of arguments for CONFIG SET - '${name}'`;
      return refuse('CONFIG_REFUSED', text);
    }
    if (typeof parameter.write === 'string') return refuseValue(name, parameter.write);
    if (wanted.has(parameter)) return refuseValue(name, 'duplicate parameter');
    wanted.set(parameter, words[i + 1] ?? '');
  }
  const steps: (() => void)[] = [];
  for (const [parameter, text] of wanted) {
    if (typeof parameter.write === 'string') continue;
    const outcome = parameter.write(text);
    if (!outcome.ok) return refuseValue(parameter.name, outcome.message);
    steps.push(outcome.value);
  }
  return accept(steps);
}

function refuseValue(name: string, reason: string): ConfigSetOutcome {
  return refuse(
    'CONFIG_REFUSED',
    `CONFIG SET failed (possibly related to argument '${name}') - ${reason}`,
  );
}

/** Whether both names mean the same parameter. */
export function isSameName(one: string, other: string): boolean {
  return foldName(one) === foldName(other);
}

/** Returns the canonical spelling of a parameter name: lower case, with hyphens. */
export function foldName(name: string): string {
  return name.toLowerCase().replaceAll('_', '-');
}
