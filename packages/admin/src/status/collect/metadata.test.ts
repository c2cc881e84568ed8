import { expect, it } from 'vitest';

import { install } from '../../../test/three-hosts.ts';
import { getInstructions } from '../describe/installation.ts';
import { nameHosts } from './metadata.ts';

it('groups the containers of a Compose host, and still names the service in fixes', () => {
  const plane = install({
    etcd1: { name: 'a', host: 'etcd-a' },
    broker1: { name: 'control-a:7799', host: 'control-a' },
    coordinator1: { name: 'control-a', host: '172.18.0.5' },
  }).controlPlane!;
  const controlPlane = nameHosts(plane, 'compose');
  const hosts = ['host-a', '10.0.0.2', '10.0.0.3'];
  expect(controlPlane.members.map(({ host }) => host)).toEqual([...hosts, ...hosts, ...hosts]);
  expect(getInstructions({ installation: 'compose', controlPlane }).setMemory('demo')).toContain(
    'exec control-a undermoon',
  );
  expect(nameHosts(plane, 'machines')).toEqual(plane);
});
