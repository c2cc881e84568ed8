import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { migrationTask } from '../../test/arbitraries.ts';
import { expectError, unwrap } from '../../test/outcomes.ts';
import { COMMIT_BODY, INFOMGR_ELEMENT } from '../../test/worked-example.ts';
import { MIGRATION_TASK_CODEC } from '../json/documents.ts';
import { readJson } from '../json/form.ts';
import { encodeMigrationTask, parseMigrationTask } from './migration-task.ts';

describe('migration tasks', () => {
  it('match the INFOMGR element and commit body of the worked example', () => {
    const task = unwrap(parseMigrationTask(INFOMGR_ELEMENT));
    expect(JSON.stringify(MIGRATION_TASK_CODEC.write(task))).toBe(COMMIT_BODY);
    expect(
      encodeMigrationTask(unwrap(readJson(MIGRATION_TASK_CODEC, JSON.parse(COMMIT_BODY)))),
    ).toBe(INFOMGR_ELEMENT);
  });

  it('round-trip in both encodings', async () => {
    await fc.assert(
      fc.property(migrationTask, (task) => {
        expect(unwrap(parseMigrationTask(encodeMigrationTask(task)))).toEqual(task);
        const json: unknown = JSON.parse(JSON.stringify(MIGRATION_TASK_CODEC.write(task)));
        expect(unwrap(readJson(MIGRATION_TASK_CODEC, json))).toEqual(task);
      }),
    );
  });

  it('may have trailing arguments from later versions', () => {
    expect(parseMigrationTask(`${INFOMGR_ELEMENT} more words`)).toEqual(
      parseMigrationTask(INFOMGR_ELEMENT.replace('MIGRATING', 'Migrating')),
    );
  });

  it('require a tag', () => {
    const task = unwrap(parseMigrationTask(INFOMGR_ELEMENT));
    const untagged = { ...task, slots: { ...task.slots, tag: { kind: 'none' as const } } };
    expect(() => encodeMigrationTask(untagged)).toThrow('a migration task must have a tag');
  });

  it.each([
    ['', 'cluster name "": not a cluster name'],
    ['demo', 'slot range count: missing'],
    ['demo 1 0-1', 'tag: not MIGRATING or IMPORTING'],
    [INFOMGR_ELEMENT.replace(' 1 ', '  1 '), 'slot range count "": not an integer'],
    [INFOMGR_ELEMENT.replace(' 10.0.1.3:7001', ''), 'destination node address: missing'],
    [INFOMGR_ELEMENT.replace('4096-8191', '4096'), 'slot range "4096": not start-end'],
    [INFOMGR_ELEMENT.replace(' 1 ', ' 10 '), 'slot range count 10: only 6 arguments remain'],
  ])('rejects %j: %s', (text, message) => {
    expect(expectError(parseMigrationTask(text))).toBe(`InvalidArgs: ${message}`);
  });

  it('rejects too many arguments', () => {
    expect(parseMigrationTask(INFOMGR_ELEMENT, { argsMax: 9 }).ok).toBe(true);
    expect(expectError(parseMigrationTask(INFOMGR_ELEMENT, { argsMax: 8 }))).toBe(
      'InvalidArgs: more than 8 arguments',
    );
  });
});
