import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { createKubernetesClient, KINDS, type KubernetesObject } from '@undermoon/kubernetes-client';
import { UNDERMOON, buildCrd, type UndermoonSpec } from '@undermoon/operator-core';
import {
  findHelm,
  findKubernetes,
  startControlPlane,
  startKubernetesStub,
} from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { DASHBOARD_FILE, readRules } from '../src/monitoring/files.ts';

const CHARTS = ['undermoon-operator', 'undermoon-cluster'];
const chart = (name: string): string =>
  fileURLToPath(new URL(`../../../apps/undermoon-operator/charts/${name}`, import.meta.url));

/** Runs helm and returns its output. Must not block, because the relay to etcd runs in this process. */
async function helm(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(findHelm() ?? 'helm', args)).stdout;
}

/** A value for every field of the cluster spec. */
const EVERYTHING = {
  clusterName: 'demo',
  shards: 5,
  replicasPerShard: 0,
  maxMemory: 512,
  maxMemoryPolicy: 'allkeys-lru',
  durability: 'async',
  sharding: true,
  failoverMaxLoss: 10,
  port: 6379,
  passwordSecret: 'login',
  credentialsSecret: 'credentials',
  tls: { secretName: 'certificate' },
  users: [
    { name: 'app', rules: '~app:* +get', passwordSecret: { name: 'app' }, maxConnections: 5 },
  ],
  backup: { location: 's3://bucket/new', keySecret: 'key', credentialsSecret: 's3', keep: '30d' },
  restore: { location: 'old', claimName: 'backups', keySecret: 'key', at: '2027-01-05T09:41:07Z' },
  image: 'registry/undermoon:1',
  redisImage: 'registry/redis:7',
  imagePullPolicy: 'Always',
  imagePullSecrets: [{ name: 'registry' }],
  brokers: 3,
  coordinators: 5,
  separateNodes: 'Preferred',
  resources: { proxy: { limits: { cpu: '1' } }, redis: { requests: { memory: '1Gi' } } },
  nodeSelector: { disk: 'fast' },
  tolerations: [{ key: 'data', operator: 'Exists' }],
  affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } },
  priorityClassName: 'critical',
  podAnnotations: { team: 'cache' },
  podLabels: { team: 'cache' },
  podSecurityContext: { runAsUser: 5 },
  sidecars: [{ name: 'exporter', image: 'registry/exporter:1' }],
  externalAccess: { type: 'LoadBalancer', loadBalancerSourceRanges: ['10.0.0.0/8'] },
  metrics: { allowFrom: [{ podSelector: { matchLabels: { app: 'collector' } } }] },
  settings: { proxy: { slowlog_len: '5' }, broker: { log_level: 'debug' } },
  redisArgs: ['--io-threads', '2'],
  clusterDomain: 'cluster.example',
  persistence: { enabled: true, size: '20Gi', storageClassName: 'fast' },
  deletionPolicy: 'Delete',
  paused: true,
};

it.skipIf(findHelm() === null)(
  'the charts pass helm lint (requires helm in PATH or UNDERMOON_HELM)',
  async () => {
    expect(await helm('lint', '--strict', ...CHARTS.map(chart))).toContain('0 chart(s) failed');
  },
);

it.skipIf(findHelm() === null)(
  'the cluster chart renders a resource that the API server accepts unchanged',
  async () => {
    const known = buildCrd();
    await using stub = await startKubernetesStub();
    const kubernetes = createKubernetesClient({ server: stub.server, token: null, ca: null });
    try {
      await kubernetes.create(KINDS.customResourceDefinition, known);
      for (const [name, cluster, shape] of [
        ['small', {}, [undefined, 3, 1]],
        ['full', EVERYTHING, [undefined, 5, 0]],
        ['single', { sharding: false }, [undefined, 1, 1]],
        ['chunks', { chunkNumber: 2 }, [2, undefined, undefined]],
        [
          'standby',
          { standby: { location: 's3://bucket/old', keySecret: 'key' } },
          [undefined, 3, 1],
        ],
      ] as const) {
        const values = ['--set-json', `cluster=${JSON.stringify(cluster)}`];
        const text = await helm('template', name, chart('undermoon-cluster'), ...values);
        const objects = parseAllDocuments(text).map((one) => one.toJS() as KubernetesObject);
        const resource = objects.find(({ kind }) => kind === UNDERMOON.kind);
        const made = await kubernetes.create(UNDERMOON, resource!);
        // The API server would prune any field that is missing from the schema.
        expect(made['spec']).toMatchObject(cluster);
        const { chunkNumber, shards, replicasPerShard } = made['spec'] as UndermoonSpec;
        expect([chunkNumber, shards, replicasPerShard]).toEqual(shape);
      }
      expect([...Object.keys(EVERYTHING), 'chunkNumber', 'scale', 'standby'].toSorted()).toEqual(
        listSpecFields(known),
      );
    } finally {
      await kubernetes.close();
    }
  },
);

it.skipIf(findHelm() === null)(
  'binds the operator only in the listed namespaces, and pins one image',
  async () => {
    const values = ['--set', 'watchNamespaces={one,two},image.digest=sha256:abc'];
    const text = await helm(
      'template',
      'undermoon-operator',
      chart('undermoon-operator'),
      '-n',
      'own',
      ...values,
    );
    const bindings = parseAllDocuments(text)
      .map((one) => one.toJS() as KubernetesObject)
      .filter(({ kind }) => kind.endsWith('RoleBinding'))
      .map(({ metadata }) => metadata.namespace ?? metadata.name);
    expect(bindings.toSorted()).toEqual(['one', 'own', 'two', 'undermoon-operator-own-global']);
    expect(text.match(/localhost\/undermoon:\d+\.\d+\.\d+\S*@sha256:abc/g)).toHaveLength(2);
  },
);

it.skipIf(findHelm() === null)('leaves the user IDs to OpenShift', async () => {
  const render = (name: string): Promise<string> =>
    helm('template', chart(name), '--api-versions=security.openshift.io/v1');
  const text = (await Promise.all(CHARTS.map(render))).join('');
  expect(text).toContain('podSecurityContext: {}');
  expect(text).not.toMatch(/(runAsUser|runAsGroup|fsGroup)"?:/);
});

it.skipIf(findHelm() === null)('installs the alert rules and the dashboard unchanged', async () => {
  const monitoring = {
    podMonitor: { enabled: true, labels: { release: 'stack' } },
    prometheusRule: { enabled: true, disabledAlerts: ['UndermoonLatencyHigh'] },
    dashboard: { enabled: true, namespace: 'grafana' },
  };
  const text = await helm(
    'template',
    chart('undermoon-operator'),
    '--show-only=templates/monitoring.yaml',
    `--set-json=monitoring=${JSON.stringify(monitoring)},watchNamespaces=["one"]`,
  );
  const objects = parseAllDocuments(text).map((one) => one.toJS() as KubernetesObject);
  const rules = readRules().filter(({ alert }) => alert !== 'UndermoonLatencyHigh');
  const monitor = { kind: 'PodMonitor', metadata: { labels: { release: 'stack' } } };
  expect(objects.toSorted((a, b) => a.kind.localeCompare(b.kind))).toMatchObject([
    {
      metadata: { namespace: 'grafana', labels: { grafana_dashboard: '1' } },
      data: { 'undermoon.json': readFileSync(DASHBOARD_FILE, 'utf8') },
    },
    monitor,
    { ...monitor, spec: { namespaceSelector: { matchNames: ['one'] } } },
    { kind: 'PrometheusRule', spec: { groups: [{ rules }] } },
  ]);
});

it.skipIf(findHelm() === null)('rejects invalid chart values', async () => {
  for (const [value, says] of [
    ['chunkNumber=0', 'chunkNumber'],
    ['chunkNumbers=2', 'chunkNumbers'],
    ['chunkNumber=2,cluster.replicasPerShard=0', 'either'],
    ['replicasPerShard=3', 'replicasPerShard'],
    ['durability=none', 'durability'],
  ]) {
    const refused = helm('template', 'x', chart('undermoon-cluster'), '--set', `cluster.${value}`);
    await expect(refused).rejects.toThrow(says);
  }
});

it.skipIf(findHelm() === null || findKubernetes() === null)(
  'a real API server accepts all objects of both charts (requires helm and KUBEBUILDER_ASSETS)',
  { timeout: 120_000 },
  async () => {
    await using plane = await startControlPlane();
    const options = ['--kubeconfig', plane.kubeconfig, '--dry-run=server'];
    const { server, token, ca } = plane;
    const kubernetes = createKubernetesClient({ server, token: () => token, ca });
    await kubernetes.create(KINDS.customResourceDefinition, buildCrd());
    await expect.poll(() => kubernetes.list(UNDERMOON).then(() => 'known', String)).toBe('known');
    for (const name of CHARTS) {
      await helm('install', name, chart(name), ...options);
    }

    const upgrade = async (name: string, values = 'maxMemory=64'): Promise<unknown> => {
      const flags = ['--install', '--kubeconfig', plane.kubeconfig, '--set', `cluster.${values}`];
      await helm('upgrade', name, chart('undermoon-cluster'), ...flags);
      return (await kubernetes.get(UNDERMOON, name, 'default'))?.['spec'];
    };
    for (const [name, field, other] of [
      ['one', 'chunkNumber', 'shards'],
      ['two', 'shards', 'chunkNumber'],
    ] as const) {
      const spec = await upgrade(name, `${field}=2`);
      expect(spec).not.toHaveProperty(other);
      await expect(upgrade(name, `${other}=2`)).rejects.toThrow('cannot switch');
      // As the operator does after `kubectl scale`.
      const object = await kubernetes.get(UNDERMOON, name, 'default');
      await kubernetes.replace(UNDERMOON, {
        ...object!,
        spec: { ...(spec as object), [field]: 4 },
      });
      expect(await upgrade(name, `${field}=2`)).toHaveProperty(field, 4);
      expect(await upgrade(name)).toHaveProperty(field, 4);
    }
    expect(await upgrade('two', 'replicasPerShard=0')).toMatchObject({
      shards: 4,
      replicasPerShard: 0,
    });
    expect(await upgrade('two')).toHaveProperty('replicasPerShard', 0);
    const metadata = {
      name: 'retained-metadata',
      namespace: 'default',
      annotations: { 'undermoon.io/layout': 'chunks' },
    };
    await kubernetes.create(KINDS.configMap, { apiVersion: 'v1', kind: 'ConfigMap', metadata });
    expect(await upgrade('retained')).toHaveProperty('chunkNumber', 1);
    await kubernetes.close();
  },
);

function listSpecFields(definition: KubernetesObject): readonly string[] {
  const { versions } = definition['spec'] as {
    versions: { schema: { openAPIV3Schema: { properties: { spec: { properties: object } } } } }[];
  };
  const fields = versions[0]?.schema.openAPIV3Schema.properties.spec.properties ?? {};
  return Object.keys(fields).toSorted();
}
