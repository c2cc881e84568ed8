// Every later release must read what src/previous-release/record.ts has recorded from real builds.
import { execFileSync } from 'node:child_process';
import { appendFileSync, copyFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

import { listBackups } from '@undermoon/backup';
import { createBroker } from '@undermoon/broker-core';
import { createKubernetesClient, KINDS, type KubernetesObject } from '@undermoon/kubernetes-client';
import { buildCrd, parseUndermoon, UNDERMOON } from '@undermoon/operator-core';
import { findHelm, startKubernetesStub } from '@undermoon/testkit';
import { describe, expect, it, onTestFinished } from 'vitest';

import { CURRENT } from '../../src/previous-release/checkout.ts';
import { BUILDS, copyRecording } from './recordings.ts';

describe.each(BUILDS)('the files of %s', (build) => {
  it('lists every entry of the audit log and continues its IDs, unless its format is newer', async () => {
    const file = `${copyRecording(build)}/cluster/metadata`;
    const lines = readFileSync(`${file}.audit`, 'utf8').trimEnd().split('\n');
    const stored = lines.map((line) => JSON.parse(line) as { id: number; command: string });
    const start = () =>
      createBroker({
        address: '127.0.0.1:0',
        storage: { kind: 'file', path: file },
        proxyGateway: { fetchRoles: async () => null },
      }).listen();
    {
      await using broker = await start();
      await broker.client.changeClusterConfig('demo', { 'redis.hz': '20' });
      const { entries } = await broker.client.call('audit', { query: { limit: 1000 } });
      const listed = entries.map(({ id, command }) => `${id} ${command}`).toReversed();
      expect(listed.slice(0, stored.length)).toEqual(
        stored.map((each) => `${each.id} ${each.command}`),
      );
      expect(entries[0]!.id).toBeGreaterThan(stored.at(-1)!.id);
    }
    expect(readFileSync(`${file}.audit`, 'utf8')).toContain('"format":1');
    appendFileSync(`${file}.audit`, '{"format":2}\n');
    await expect(start()).rejects.toMatchObject({ code: 'STORE_TOO_NEW' });
  });

  it('opens the archive with the key file, unless a key has a newer format', async () => {
    const folder = `${copyRecording(build)}/cluster`;
    const list = (name: string) =>
      listBackups({ location: `${folder}/archive`, key: { file: `${folder}/${name}` } });
    expect((await list('backup.key')).periods).toHaveLength(1);
    writeFileSync(`${folder}/newer.key`, `v2:${readFileSync(`${folder}/backup.key`, 'utf8')}`);
    await expect(list('newer.key')).rejects.toThrow('a newer release');
  });

  it('keeps every field of the Kubernetes resource', async () => {
    const text = readFileSync(`${copyRecording(build)}/kubernetes/resource.json`, 'utf8');
    const { spec, status, ...object } = JSON.parse(text) as KubernetesObject;
    await using stub = await startKubernetesStub();
    const kubernetes = createKubernetesClient({ server: stub.server, token: null, ca: null });
    onTestFinished(() => kubernetes.close());
    await kubernetes.create(KINDS.customResourceDefinition, buildCrd());
    const metadata = { name: 'demo', namespace: 'default' };
    const accepted = await kubernetes.create(UNDERMOON, { ...object, metadata, spec });
    expect(accepted).toMatchObject({ spec });
    // `scale` only carries the requests of `kubectl scale` to the other fields.
    const { scale: _scale, ...fields } = spec as Record<string, unknown>;
    expect(parseUndermoon({ ...accepted, status }, 'image')).toMatchObject({
      spec: fields,
      status,
    });
  });

  // This is what `helm upgrade --reuse-values` does.
  it.skipIf(findHelm() === null)("renders the charts with that build's values alone", () => {
    const copy = copyRecording(build);
    const render = (name: string): string => {
      cpSync(path.join(CURRENT, 'apps/undermoon-operator/charts', name), `${copy}/${name}`, {
        recursive: true,
      });
      copyFileSync(`${copy}/kubernetes/${name}.values.yaml`, `${copy}/${name}/values.yaml`);
      return execFileSync(findHelm()!, ['template', `${copy}/${name}`], { encoding: 'utf8' });
    };
    expect(render('undermoon-operator')).toContain('runAsNonRoot: true');
    expect(render('undermoon-cluster')).toContain('kind: Undermoon');
  });
});
