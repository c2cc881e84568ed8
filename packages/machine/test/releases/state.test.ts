// See "Compatibility between releases" in CONTRIBUTING.md.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

import { addUnknownFields } from '@undermoon/testkit';
import { expect, it } from 'vitest';

import { upgradeMachine } from '../../src/index.ts';
import { PATHS } from '../../src/layout.ts';
import type { MachineState } from '../../src/state.ts';
import { createFirstMachine } from '../fake/site.ts';

const FOLDER = import.meta.dirname;
const CURRENT = /"version": "(\d+\.\d+)/.exec(
  readFileSync(`${FOLDER}/../../package.json`, 'utf8'),
)![1]!;

/** The secrets and the programs of a test machine differ in each run, so a fixture has their paths in the state instead. */
const VARIABLE = /^\/(?:bundle\/(?:credentials|password|backupKey)|release)/;

function mapVariables(value: unknown, map: (path: string) => unknown, path = ''): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return VARIABLE.test(path) ? map(path) : value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, mapVariables(item, map, `${path}/${key}`)]),
  );
}

function record(state: MachineState | null): void {
  writeFileSync(
    `${FOLDER}/${CURRENT}.json`,
    `${JSON.stringify(mapVariables(state, String), null, 2)}\n`,
    { flag: 'wx' },
  );
}

const FIXTURES = new Set([
  `${CURRENT}.json`,
  ...readdirSync(FOLDER).filter((name) => /^\d/.test(name)),
]);

it.each([...FIXTURES])(
  'upgrades from %s with unknown fields, but not with unknown values',
  async (name) => {
    const [site, machine] = await createFirstMachine();
    if (process.env['RECORD_RELEASE'] === '1' && name === `${CURRENT}.json`) record(machine.state);
    const lookUp = (path: string): unknown =>
      path
        .split('/')
        .slice(1)
        .reduce<unknown>((value, key) => Reflect.get(value as object, key), machine.state);
    const state = addUnknownFields(
      mapVariables(JSON.parse(readFileSync(`${FOLDER}/${name}`, 'utf8')), lookUp) as MachineState,
    );
    const upgrade = (changes: object): Promise<void> => {
      writeFileSync(machine.root + PATHS.state, JSON.stringify({ ...state, ...changes }));
      return site.run(machine, upgradeMachine);
    };
    machine.version = '1.1.0';
    const changeCount = site.changes.length;
    for (const newer of [{ bundle: { ...state.bundle, format: 2 } }, { rotation: { phase: 9 } }])
      await expect(upgrade(newer)).rejects.toThrow('a newer release');
    expect(site.changes).toHaveLength(changeCount);

    await upgrade({});
    expect(machine.services.get('proxy')?.unit).toContain('1.1.0');
    const { release: _release, engine: _engine, ...kept } = state;
    expect(machine.state).toMatchObject(kept);
  },
);
