import { type Fields, asFields, isFields, isSame } from './fields.ts';

/** The value with defaults applied and unknown fields pruned, and its validation errors. */
interface Checked {
  readonly value: unknown;
  readonly errors: readonly string[];
}

/**
 * Validates a value against the schema of a CustomResourceDefinition. The only supported CEL rule is `self ==
 * oldSelf`; testing the others requires a real API server.
 */
export function checkBySchema(schema: Fields, value: unknown, old: unknown, path: string): Checked {
  const errors = [...validateValue(schema, value), ...validateRules(schema, value, old)].map(
    (error) => `${path}: ${error}`,
  );
  if (schema['x-kubernetes-preserve-unknown-fields'] === true) return { value, errors };
  if (Array.isArray(value)) {
    const items = value.map((item, index) =>
      checkBySchema(asFields(schema['items']), item, undefined, `${path}[${index}]`),
    );
    const inner = items.flatMap((item) => item.errors);
    return { value: items.map((item) => item.value), errors: [...errors, ...inner] };
  }
  if (!isFields(value)) return { value, errors };
  if (isFields(schema['additionalProperties'])) return { value, errors };
  const checked: Record<string, unknown> = {};
  for (const [name, inner] of Object.entries(asFields(schema['properties']))) {
    const given = value[name] ?? asFields(inner)['default'];
    if (given === undefined) continue;
    const before = asFields(old)[name];
    const result = checkBySchema(asFields(inner), given, before, `${path}.${name}`);
    checked[name] = result.value;
    errors.push(...result.errors);
  }
  return { value: checked, errors };
}

function validateValue(schema: Fields, value: unknown): readonly string[] {
  const { type, minimum, maximum, minLength, maxLength, pattern } = schema;
  const options = schema['enum'];
  const required = schema['required'];
  if (!hasType(type, value)) return [`must be of type ${String(type)}`];
  const errors: string[] = [];
  if (Array.isArray(options) && !options.includes(value)) {
    errors.push(`supported values: ${options.join(', ')}`);
  }
  if (typeof value === 'number') {
    if (typeof minimum === 'number' && value < minimum) {
      errors.push(`should be greater than or equal to ${minimum}`);
    }
    if (typeof maximum === 'number' && value > maximum) {
      errors.push(`should be less than or equal to ${maximum}`);
    }
  }
  if (typeof value === 'string') {
    if (typeof minLength === 'number' && value.length < minLength) errors.push('is too short');
    if (typeof maxLength === 'number' && value.length > maxLength) errors.push('is too long');
    if (typeof pattern === 'string' && !new RegExp(pattern, 'u').test(value)) {
      errors.push(`should match '${pattern}'`);
    }
  }
  const names: readonly unknown[] = Array.isArray(required) ? required : [];
  const missing = names.filter((name) => asFields(value)[String(name)] === undefined);
  return [...errors, ...missing.map((name) => `${String(name)}: Required value`)];
}

function hasType(type: unknown, value: unknown): boolean {
  switch (type) {
    case 'object':
      return isFields(value);
    case 'array':
      return Array.isArray(value);
    case 'integer':
      return Number.isInteger(value);
    case 'string':
    case 'boolean':
      return typeof value === type;
    default:
      return true;
  }
}

function validateRules(schema: Fields, value: unknown, old: unknown): readonly string[] {
  const rules = schema['x-kubernetes-validations'];
  if (!Array.isArray(rules) || old === undefined || isSame(value, old)) return [];
  return rules
    .map(asFields)
    .filter(({ rule }) => rule === 'self == oldSelf')
    .map(({ message }) => String(message));
}
