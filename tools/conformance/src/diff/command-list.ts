import { readFileSync } from 'node:fs';
import type { Form } from './grammar-parser.ts';

/** A command that the proxy supports. */
export interface SupportedCommand {
  /** Command table name, such as "xgroup|create". */
  readonly name: string;
  /** The section of policy.json that lists the command, such as "forward". */
  readonly verdict: string;
}

/** The parts of the command table that the generator needs. */
export interface CommandList {
  readonly supported: readonly SupportedCommand[];
  /** Commands that the proxy rejects in some forms. */
  readonly conditional: ReadonlySet<string>;
  /** Commands that are newer than the Redis version the tests run on. */
  readonly unknownToServer: ReadonlySet<string>;
  /** Commands whose arity changed after that version. */
  readonly changedArity: ReadonlySet<string>;
  /** Commands in the ACL category `@admin`. */
  readonly admin: ReadonlySet<string>;
  /** Commands that are not generated inside a transaction. */
  readonly notInTransaction?: ReadonlySet<string>;
  /** Arity by command, including the command name. A negative value is a minimum. */
  readonly arities: ReadonlyMap<string, number>;
  /** Commands that count as supported only if the reference has them. */
  readonly optional: ReadonlySet<string>;
  /** The forms of the optional commands and newer options that the reference has. */
  readonly serverForms: readonly Form[];
  /** True if the reference is Valkey. Some requests have another effect there than on Redis, and are left out. */
  readonly isValkey: boolean;
  /** True if the reference may not process the input behind a blocked command until it receives more. */
  readonly mayStall: boolean;
}

const DATA = new URL('../../../codegen/data/', import.meta.url);
// Sections of policy.json that do not list supported commands.
const IGNORED_SECTIONS: ReadonlySet<string> = new Set([
  'reasons',
  'conditions',
  'own',
  'families',
  'containers',
  'reject',
]);

/** Reads the source data of the command table. Throws a TypeError if it is malformed. */
export function readCommandList(): CommandList {
  const policy = readObject('policy.json');
  const own = objectAt(policy, 'own');
  const all = objectAt(readObject('commands.json'));
  const changes = readObject('changes-7.2.json');
  const added = objectAt(changes, 'add');
  const changed = Object.entries(objectAt(changes, 'change'));
  const optional = new Set(Object.keys(all).filter((name) => 'optional' in objectAt(all[name])));
  const supported: SupportedCommand[] = [];
  for (const [verdict, section] of Object.entries(policy)) {
    if (IGNORED_SECTIONS.has(verdict)) continue;
    for (const name of Object.keys(objectAt(section))) {
      if (own[name] === undefined && !optional.has(name)) supported.push({ name, verdict });
    }
  }
  const containers = new Set(supported.map(({ name }) => name.split('|')[0]));
  // A container command supports HELP if it supports any other subcommand.
  for (const name of [...Object.keys(all), ...Object.keys(added)]) {
    const [container = '', subcommand] = name.split('|');
    if (subcommand === 'help' && containers.has(container))
      supported.push({ name, verdict: 'local' });
  }
  return {
    supported,
    optional,
    serverForms: [],
    isValkey: false,
    mayStall: false,
    conditional: new Set(Object.keys(objectAt(policy, 'conditions'))),
    admin: new Set(Object.keys(all).filter((name) => isAdmin(all[name]))),
    unknownToServer: new Set(Object.keys(added)),
    changedArity: new Set(
      changed.filter(([, spec]) => 'arity' in objectAt(spec)).map(([name]) => name),
    ),
    arities: new Map(
      Object.entries({ ...all, ...added }).map(([name, spec]) => [name, readArity(spec)]),
    ),
  };
}

function isAdmin(spec: unknown): boolean {
  const { acl } = objectAt(spec);
  return typeof acl === 'string' && acl.split(' ').includes('admin');
}

function readArity(spec: unknown): number {
  const arity = objectAt(spec)['arity'];
  if (typeof arity !== 'number') throw new TypeError('command data: arity is not a number');
  return arity;
}

function readObject(file: string): Record<string, unknown> {
  const parsed: unknown = JSON.parse(readFileSync(new URL(file, DATA), 'utf8'));
  return objectAt(parsed);
}

function objectAt(value: unknown, field?: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null)
    throw new TypeError('command data: expected an object');
  const object: Record<string, unknown> = Object.fromEntries(Object.entries(value));
  return field === undefined ? object : objectAt(object[field]);
}
