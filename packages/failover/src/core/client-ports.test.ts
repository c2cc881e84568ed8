import type { Heartbeat, NodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { createCluster, createHeartbeat, epoch } from '../../test/fixtures.ts';
import { Story } from '../../test/story.ts';
import { listBrokenClientLinks } from './client-ports.ts';
import type { PortFailure } from './port-failure.ts';

/** Proxies h1:6001, h2:6001 and so on, each with the standalone port 6379. */
class Site {
  readonly story = new Story();
  /** By address of the port. */
  readonly broken = new Map<string, PortFailure['symptom']>();
  readonly dead = new Set<string>();
  heartbeat: Partial<Heartbeat> = { clientPorts: [6001, 6379] };
  checks = 0;

  constructor(size: number, kind: 'members' | 'spares' = 'members') {
    const addresses = Array.from({ length: size }, (_, i) => `h${i + 1}:6001` as NodeAddress);
    const { id } = this.story.pass(50).one('read-inventory');
    const fields = { epoch: epoch(1), addresses, failed: [], failures: [], isLegacy: false };
    this.story.event({ kind: 'inventory', id, ...fields });
    if (kind === 'spares') return;
    const nodes = addresses.flatMap(
      (proxy) =>
        createCluster('demo', 1, [{ proxies: [proxy, proxy], position: 'normal', parts: [[], []] }])
          .nodes,
    );
    this.story.event({
      kind: 'cluster-document',
      cluster: { ...createCluster('demo', 1, []), nodes },
      first: [],
    });
  }

  /** Lets time pass, and returns the ports whose proxies are blamed. */
  pass(ms: number): string[] {
    this.story.pass(ms, (story) => {
      for (const probe of story.take('probe')) {
        if (this.dead.has(probe.address)) story.miss(probe);
        else story.reply(probe, createHeartbeat(this.heartbeat));
      }
      for (const check of story.take('check-client-ports')) {
        this.checks++;
        const failures = check.ports.flatMap((address): PortFailure[] => {
          const symptom = this.broken.get(address);
          return symptom ? [{ address, symptom, error: { kind: 'refused', message: 'no' } }] : [];
        });
        story.event({ ...check, kind: 'client-ports-checked', failures });
      }
    });
    return this.links.filter(({ isBlamed }) => isBlamed).map(({ address }) => address);
  }

  get links(): ReturnType<typeof listBrokenClientLinks> {
    return listBrokenClientLinks(this.story.state.clientPorts);
  }
}

test.each(['h1:6001', 'h1:6379'])('blames a proxy within 9 s after %s closes', (port) => {
  const site = new Site(2);
  site.pass(10_000);
  expect(site.checks).toBe(8);
  site.broken.set(port, 'closed');
  expect(site.pass(5000)).toEqual([]);
  expect(site.pass(4000)).toEqual([port]);
  site.broken.clear();
  site.pass(3500);
  expect(site.links).toEqual([]);
  expect(site.story.notices('proxy-unusable')).toHaveLength(1);
  expect(site.story.notices('proxy-usable')).toHaveLength(1);
});

test('checks idle spares half as often, and reports a closed port within 7 s', () => {
  const site = new Site(2, 'spares');
  site.pass(10_000);
  expect(site.checks).toBe(4);
  site.pass(3000);
  site.broken.set('h1:6001', 'closed');
  site.pass(7000);
  expect(site.links).toHaveLength(1);
});

test('reports the links but blames no proxy if a firewall closes most ports', () => {
  const site = new Site(3);
  site.pass(5000);
  site.broken.set('h1:6001', 'closed').set('h2:6001', 'closed');
  site.pass(30_000);
  expect(site.links).toHaveLength(2);
  expect(site.story.notices('proxy-unusable')).toEqual([]);
});

test.each([
  [2, 'h1:6001', []],
  [3, 'h1:6001', ['h1:6001']],
  [3, 'h1:6379', []],
])('with %i proxies, of which %s has never worked, blames %j', (size, port, blamed) => {
  const site = new Site(size);
  site.broken.set(port, 'closed');
  expect(site.pass(20_000)).toEqual(blamed);
});

test('waits longer for a proxy that may be busy, and never blames one that is full', () => {
  const site = new Site(4);
  site.pass(1000);
  site.broken.set('h1:6001', 'stalled').set('h2:6001', 'denied');
  expect(site.pass(12_000)).toEqual([]);
  expect(site.pass(8000)).toEqual(['h1:6001']);
  expect(site.links).toHaveLength(2);
});

test('leaves a dead proxy to the failure detector', () => {
  const site = new Site(2);
  site.pass(1000);
  site.broken.set('h1:6001', 'closed');
  expect(site.pass(9000)).toEqual(['h1:6001']);
  site.dead.add('h1:6001');
  site.pass(6000);
  expect(site.links).toEqual([]);
});

test('names the open file limit from the heartbeat', () => {
  const site = new Site(1);
  site.heartbeat = { clientPorts: [6001], exhaustedFileLimit: 64 };
  site.broken.set('h1:6001', 'closed');
  site.pass(2000);
  const message = 'it is out of file descriptors (its open file limit is 64)';
  expect(site.links).toMatchObject([{ error: { kind: 'files', message }, isBlamed: false }]);
});

test('keeps blaming a proxy that accepts a client but is still short of file descriptors', () => {
  const site = new Site(2);
  site.pass(1000);
  site.heartbeat = { clientPorts: [6001], exhaustedFileLimit: 64 };
  site.broken.set('h1:6001', 'stalled');
  expect(site.pass(9000)).toEqual(['h1:6001']);
  site.broken.clear();
  expect(site.pass(4000)).toEqual(['h1:6001']);
  site.heartbeat = { clientPorts: [6001] };
  expect(site.pass(4000)).toEqual([]);
});

test('checks only proxies that name their ports', () => {
  const site = new Site(2);
  site.heartbeat = {};
  site.pass(5000);
  expect(site.checks).toBe(0);
});
