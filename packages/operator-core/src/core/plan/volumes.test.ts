import { expect, it } from 'vitest';
import { createState } from '../../../test/state-fixture.ts';
import { buildObject } from '../names.ts';
import { buildDesiredObjects } from '../objects/desired.ts';
import { checkVolumes, planVolumes } from './volumes.ts';

function withSize(size: string) {
  const { resource } = createState({});
  return { ...resource, spec: { ...resource.spec, persistence: { enabled: true, size } } };
}

function createClaim(requested: string, capacity: string | null, conditions: object[] = []) {
  const spec = { resources: { requests: { storage: requested } } };
  const status = capacity === null ? {} : { capacity: { storage: capacity }, conditions };
  return buildObject('v1', 'PersistentVolumeClaim', { name: 'data-um-a-1' }, { spec, status });
}

it.each([
  ['16Gi', '8Gi', '8Gi', 'Expanding', 1],
  ['16Gi', '16Gi', '8Gi', 'Expanding', 0],
  ['16Gi', '16Gi', '16Gi', 'CapacityReached', 0],
  ['16Gi', '8Gi', '100Gi', 'CapacityReached', 0],
  ['16Gi', '8Gi', null, 'Pending', 0],
  ['16Gi', '1Pi', '8Gi', 'Expanding', 1],
  ['8G', '8Gi', '8Gi', 'CannotShrink', 0],
  ['1.5Gi', '1536Mi', '2e9', 'CapacityReached', 0],
  ['1.1Gi', '1181116006400m', '1181116007', 'CapacityReached', 0],
])(
  'size %s with a request of %s and a capacity of %s is %s',
  (size, requested, capacity, phase, writes) => {
    const owned = [createClaim(requested, capacity)];
    expect(planVolumes(withSize(size), [], owned).expansions).toHaveLength(writes);
    expect(checkVolumes(withSize(size), owned, null)).toMatchObject({
      phase,
      is: phase === 'CapacityReached',
    });
  },
);

it.each([
  ['ControllerResizeError', 'pool is full'],
  ['FileSystemResizePending', 'delete its pod'],
])('explains a claim with the condition %s', (type, text) => {
  const owned = [createClaim('16Gi', '8Gi', [{ type, message: 'pool is full' }])];
  expect(checkVolumes(withSize('16Gi'), owned, null)?.message).toContain(text);
});

it.each([
  ['16Gi', ['data-um-b-1']],
  ['4Gi', []],
])('keeps the templates while scaling out at %s, and creates the claims %j', (size, names) => {
  const owned = [...buildDesiredObjects(withSize('8Gi'), [1, 1]), createClaim('8Gi', '8Gi')];
  const plan = planVolumes(withSize(size), buildDesiredObjects(withSize(size), [2, 2]), owned);
  expect(plan.objects).toEqual(buildDesiredObjects(withSize('8Gi'), [2, 2]));
  const spec = { resources: { requests: { storage: size } } };
  expect(plan.newClaims).toMatchObject(names.map((name) => ({ metadata: { name }, spec })));
});
