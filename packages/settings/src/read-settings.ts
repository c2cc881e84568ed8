import { checkRequirements } from './cli/requirements.ts';
import { coerce, describeType } from './coerce.ts';
import { getAllSettings } from './common-settings.ts';
import type {
  Program,
  ProgramWithRules,
  SettingDefinition,
  SettingDefinitions,
  SettingSource,
  SettingValue,
} from './definition.ts';
import { type Environment, readEnvironment, toVariableName } from './environment.ts';
import { SettingsError, type SettingsProblem } from './errors.ts';
import { toFlagName, parseCommandLine, type ProgramAction, type RunSwitches } from './flags.ts';
import { suggestion } from '@undermoon/runtime';
import { findMisplacedKeys } from './misplaced-keys.ts';
import type { SettingValues } from './setting-values.ts';
import { formatRawValue } from './show-value.ts';
import { type ReadFile, readTomlFile, type TomlFile } from './toml-file.ts';

/** The inputs of `readSettings`, which accesses no global state. */
export interface SettingsInput {
  /** The arguments after the program name. */
  readonly argv: readonly string[];
  readonly env: Environment;
  readonly readFile: ReadFile;
}

/** A probable mistake in the configuration that does not prevent startup. */
export interface SettingsWarning {
  readonly code: 'UNKNOWN_KEY' | 'UNKNOWN_VARIABLE' | 'NO_EFFECT';
  readonly text: string;
}

/** A program's validated settings and their sources. */
export interface Settings<D extends SettingDefinitions> {
  readonly action: ProgramAction;
  readonly switches: RunSwitches;
  readonly values: SettingValues<D>;
  /** The source of each value by key. */
  readonly sources: ReadonlyMap<string, SettingSource>;
  readonly warnings: readonly SettingsWarning[];
}

interface Candidate {
  readonly source: SettingSource;
  readonly raw: unknown;
  /** For a value in the file: its position, and its first word as it is written there. */
  readonly written?: { readonly where: string; readonly literal: string | undefined };
}

/**
 * Reads a program's settings. The precedence is flags, environment variables, the file, then defaults. Overridden
 * values are validated too. For the actions `help`, `help-all` and `version`, only the command line is parsed and all values
 * are defaults.
 * @throws SettingsError listing every invalid value
 */
export function readSettings<D extends SettingDefinitions>(
  program: ProgramWithRules<D>,
  input: SettingsInput,
): Settings<D> {
  const definitions = getAllSettings(program);
  const line = parseCommandLine(input.argv, definitions, program.argument);
  const needsValues = line.action === 'run' || line.action === 'print-config';
  const env = needsValues ? input.env : {};
  const variables = readEnvironment(env, definitions, program.obsolete);
  const file =
    line.file !== null && needsValues
      ? readTomlFile(line.file, input.readFile, program.argument)
      : null;

  const values = new Map<string, SettingValue>();
  const sources = new Map<string, SettingSource>();
  const problems: SettingsProblem[] = [];
  for (const [key, definition] of definitions) {
    const candidates: Candidate[] = [];
    const flag = needsValues ? line.values.get(key) : undefined;
    if (flag !== undefined) {
      candidates.push({ source: { kind: 'flag', name: toFlagName(key) }, raw: flag });
    }
    const variable = variables.values.get(key);
    if (variable !== undefined) {
      const source: SettingSource = { kind: 'environment', name: variable.name };
      candidates.push({ source, raw: variable.text });
    }
    candidates.push(...readAlias(definition, env), ...fromFile(key, file));
    const chosen = choose(key, definition, candidates, problems);
    values.set(key, chosen.value);
    sources.set(key, chosen.source);
  }
  const isSet = (key: string): boolean => sources.get(key)?.kind !== 'default';
  const unknownVariables = variables.unknown;
  throwIfAny([...problems, ...findMisplacedKeys({ definitions, file, unknownVariables, isSet })]);
  // Each value was coerced to the type of its definition above.
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion
  const read = Object.fromEntries(values) as SettingValues<D>;
  const effective = { ...read, ...program.deriveValues?.(read, isSet) };
  const { errors, warnings } = checkRequirements<SettingValues<D>>(
    [toIgnoredRequirement(definitions), ...(program.requirements ?? [])],
    effective,
    listGiven(definitions, values, sources),
  );
  throwIfAny(errors.map((text) => ({ code: 'INVALID_VALUE', text })));
  return {
    action: line.action,
    switches: line.switches,
    values: effective,
    sources,
    warnings: [
      ...findUnknownKeys(file, definitions, program),
      ...findUnknownVariables(variables.unknown, definitions),
      ...warnings.map((text) => ({ code: 'NO_EFFECT', text }) as const),
    ],
  };
}

function readAlias(definition: SettingDefinition, env: Environment): readonly Candidate[] {
  if (definition.type !== 'enum' || definition.alias === undefined) return [];
  const name = definition.alias.variable;
  const text = env[name];
  const raw = text === undefined ? null : definition.alias.parse(text);
  return raw === null ? [] : [{ source: { kind: 'environment', name }, raw }];
}

function fromFile(key: string, file: TomlFile | null): readonly Candidate[] {
  if (file === null || !file.values.has(key)) return [];
  const written = { where: file.locate([key]), literal: file.findLiteral(key) };
  return [{ source: { kind: 'file', name: file.path }, raw: file.values.get(key), written }];
}

function choose(
  key: string,
  definition: SettingDefinition,
  candidates: readonly Candidate[],
  problems: SettingsProblem[],
): { readonly value: SettingValue; readonly source: SettingSource } {
  let chosen: { value: SettingValue; source: SettingSource } | null = null;
  for (const { source, raw, written } of candidates) {
    const value = coerce(definition, raw);
    const where = source.kind === 'default' ? '' : ` (${written?.where ?? source.name})`;
    if (
      written &&
      typeof value === 'string' &&
      typeof raw !== 'string' &&
      value !== written.literal
    ) {
      // TOML reads 3.10, 1_000, 0x1f and 12#34 as other numbers than those digits.
      const text = `invalid field ${key}${where}: expected a string, but TOML reads it as a number; put it in quotes`;
      problems.push({ code: 'INVALID_VALUE', text });
    } else if (value === undefined) {
      const { expected } = describeType(definition);
      const text = `invalid field ${key}${where}: expected ${expected}, got ${formatRawValue(definition, raw)}`;
      problems.push({ code: 'INVALID_VALUE', text });
    } else {
      chosen ??= { value, source };
    }
  }
  return chosen ?? { value: definition.default, source: { kind: 'default' } };
}

function findUnknownKeys(
  file: TomlFile | null,
  definitions: ReadonlyMap<string, SettingDefinition>,
  program: Program,
): readonly SettingsWarning[] {
  if (file === null) return [];
  return [...file.values.keys()]
    .filter((key) => !definitions.has(key) && !program.obsolete.includes(key))
    .map((key) => ({
      code: 'UNKNOWN_KEY',
      text: `unknown key ${JSON.stringify(key)} in ${file.path}${suggestion(key, definitions.keys(), '"')}`,
    }));
}

function findUnknownVariables(
  names: readonly string[],
  definitions: ReadonlyMap<string, SettingDefinition>,
): readonly SettingsWarning[] {
  const validNames = [...definitions.keys()].map(toVariableName);
  return names.map((name) => ({
    code: 'UNKNOWN_VARIABLE',
    text: `unknown variable ${name}${suggestVariable(name, validNames)}`,
  }));
}

// Compare without the shared prefix, which would make all names look similar.
function suggestVariable(name: string, validNames: readonly string[]): string {
  const prefixLength = toVariableName('').length;
  const rests = validNames.map((variable) => variable.slice(prefixLength));
  const hint = suggestion(name.slice(prefixLength), rests, '');
  return hint.replace('did you mean ', `did you mean ${toVariableName('')}`);
}

function throwIfAny([first, ...others]: readonly SettingsProblem[]): void {
  if (first !== undefined) throw new SettingsError(first, ...others);
}

function toIgnoredRequirement(definitions: ReadonlyMap<string, SettingDefinition>) {
  const names = [...definitions].filter(([, each]) => each.withoutEffect).map(([key]) => key);
  return { names, isMet: () => false, otherwise: 'in this version' };
}

/**
 * Lists the settings from which the user expects an effect. A default value counts only in a flag that turns nothing
 * off, because sample files and deployment templates list every default.
 */
function listGiven(
  definitions: ReadonlyMap<string, SettingDefinition>,
  values: ReadonlyMap<string, SettingValue>,
  sources: ReadonlyMap<string, SettingSource>,
): ReadonlyMap<string, string> {
  const given = [...definitions].filter(([key, { type, default: value }]) => {
    if (JSON.stringify(values.get(key)) !== JSON.stringify(value)) return true;
    return (
      sources.get(key)?.kind === 'flag' && type !== 'enum' && type !== 'list' && Boolean(value)
    );
  });
  return new Map(given.map(([key]) => [key, key]));
}
