import { expect, it } from 'vitest';
import { createPod, createResource, createState, getStatus } from '../../../test/state-fixture.ts';
import { buildDesiredObjects } from '../objects/desired.ts';
import { haveBrokersImage, holdTemplates } from './image-support.ts';
import type { ImageSupport } from './observed-state.ts';

const live = buildDesiredObjects(createResource(1));
const grown = createResource(2);
const resource = { ...grown, spec: { ...grown.spec, podAnnotations: { changed: 'yes' } } };

/** Lists the applied workloads, with their size and whether they have the new template. */
function listApplied(support: ImageSupport, existing = live): string[] {
  const objects = holdTemplates(
    resource,
    support,
    buildDesiredObjects(resource),
    ({ kind, metadata }) =>
      existing.find((each) => each.kind === kind && each.metadata.name === metadata.name) ?? null,
  );
  return objects
    .filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment')
    .map(({ metadata, spec }) => {
      const { replicas, template } = spec as { replicas: number; template: object };
      const age = JSON.stringify(template).includes('"changed"') ? 'new' : 'old';
      return `${metadata.name} ${metadata.name.length === 4 ? `${replicas} ` : ''}${age}`;
    });
}

it('changes only the templates that the image is known to fit, but still scales', () => {
  const all = ['um-broker new', 'um-coordinator new', 'um-a 2 new', 'um-b 2 new'];
  expect(listApplied('supported')).toEqual(all);
  expect(listApplied('unknown', [])).toEqual(all);
  expect(listApplied('unknown')).toEqual(['um-broker new', 'um-a 2 old', 'um-b 2 old']);
  expect(listApplied('too-old')).toEqual(['um-a 2 old', 'um-b 2 old']);
});

it('asks the brokers only once all that are ready run the image', () => {
  const broker = (more: object) => createPod('um-broker-0', { component: 'broker', ...more });
  const has = (...pods: ReturnType<typeof broker>[]) => haveBrokersImage(createState({ pods }));
  expect(has(broker({}), broker({ revision: 'old', isReady: false }))).toBe(true);
  expect(has(broker({}), broker({ revision: 'old' }))).toBe(false);
  expect(has()).toBe(false);
  const state = createState({ pods: [broker({})] });
  const spec = { ...state.resource.spec, image: 'another' };
  expect(haveBrokersImage({ ...state, resource: { ...state.resource, spec } })).toBe(false);
});

it('is not ready while templates are held back', () => {
  expect(getStatus(createState({ imageSupport: 'unknown' })).phase).toBe('Upgrading');
  const { phase, message, conditions } = getStatus(createState({ imageSupport: 'too-old' }));
  expect([phase, message]).toEqual(['ImageTooOld', expect.stringContaining('set spec.image')]);
  expect(conditions).toContainEqual(expect.objectContaining({ type: 'Available', status: 'True' }));
});
