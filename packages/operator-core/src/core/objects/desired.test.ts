import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import { parseUndermoon } from '../resource.ts';
import { type BackupPlan, buildDesiredObjects } from './desired.ts';

const SPEC = {
  clusterName: 'demo',
  chunkNumber: 2,
  maxMemory: 256,
  maxMemoryPolicy: 'noeviction',
  durability: 'replicated',
  port: 5299,
  redisImage: 'valkey',
  imagePullPolicy: 'IfNotPresent',
  brokers: 2,
  coordinators: 3,
  persistence: { enabled: true, size: '8Gi' },
  deletionPolicy: 'Retain',
  separateNodes: 'Required',
  clusterDomain: 'cluster.local',
  paused: false,
};

/** Returns the `spec` of each object by its kind and name. */
function build(more: object, plan?: BackupPlan): Readonly<Record<string, unknown>> {
  const object = { apiVersion: '', kind: '', metadata: { name: 'um' }, spec: { ...SPEC, ...more } };
  const resource = parseUndermoon(object, 'operator-image');
  assert(typeof resource !== 'string');
  return Object.fromEntries(
    buildDesiredObjects(resource, undefined, plan).map(({ kind, metadata, spec }) => [
      `${kind} ${metadata.name}`,
      spec,
    ]),
  );
}

test('gives each chunk its own disruption budget', () => {
  const objects = build({});
  // The API server refuses to evict a pod that two budgets select.
  expect(objects).not.toHaveProperty(['PodDisruptionBudget um-storage']);
  for (const chunk of ['0', '1']) {
    const selector = { matchLabels: { 'apps.kubernetes.io/pod-index': chunk } };
    expect(objects[`PodDisruptionBudget um-storage-${chunk}`]).toMatchObject({
      minAvailable: 1,
      selector,
    });
  }
});

test("adds pod settings to the operator's own", () => {
  const required = 'requiredDuringSchedulingIgnoredDuringExecution';
  const [term, sidecar] = [{ topologyKey: 'rack' }, { name: 'exporter' }];
  const affinity = { nodeAffinity: { [required]: {} }, podAntiAffinity: { [required]: [term] } };
  const annotations = { team: 'cache' };
  const objects = build({
    affinity,
    priorityClassName: 'high',
    podAnnotations: annotations,
    sidecars: [sidecar],
  });
  for (const name of ['StatefulSet um-broker', 'Deployment um-coordinator']) {
    const spec = { affinity, priorityClassName: 'high', containers: [{ image: 'operator-image' }] };
    expect(objects[name]).toMatchObject({ template: { metadata: { annotations }, spec } });
  }
  const spec = {
    affinity: {
      podAntiAffinity: { [required]: [{ topologyKey: 'kubernetes.io/hostname' }, term] },
    },
    containers: [{ name: 'proxy' }, sidecar],
  };
  expect(objects['StatefulSet um-a']).toMatchObject({
    template: { metadata: { annotations }, spec },
  });
});

test('opens the standalone port, and exposes it only with external access', () => {
  const objects = build({});
  expect(objects['Service um']).toMatchObject({
    ipFamilyPolicy: 'PreferDualStack',
    ports: [{ port: 5299 }, { port: 6002 }, { port: 6003 }, { port: 6004 }, { port: 6005 }],
  });
  expect(objects['Service um-external']).toBeUndefined();
  expect(build({ externalAccess: { type: 'NodePort' } })['Service um-external']).toMatchObject({
    type: 'NodePort',
    ports: [{ targetPort: 'standalone' }],
  });
  expect(JSON.stringify(objects['StatefulSet um-a'])).toMatch(
    /\[::\]:6002.*"standalone","containerPort":6002/,
  );
  expect(JSON.stringify(objects['StatefulSet um-a'])).toMatch(
    /SENTINEL_ADDRESS[^}]*:6003.*READER_ADDRESS[^}]*:6004.*"sentinel","containerPort":6003.*"reader","containerPort":6004/,
  );
  expect(JSON.stringify(objects['NetworkPolicy um-storage'])).toMatch(/6002.*6003.*6004.*6005/);
});

test.each([
  ['NodePort', { port: 30_001, nodePort: 30_001 }],
  ['LoadBalancer', { port: 30_001 }],
])('serves cluster clients at the public address of a %s', (type, port) => {
  const objects = build({ externalAccess: { type, clusterAddress: 'redis.example.com:30001' } });
  expect(objects['Service um-external']).toHaveProperty('ports', [
    { name: 'redis', port: 6379, targetPort: 'standalone' },
    { name: 'cluster', targetPort: 'single-node', ...port },
  ]);
  expect(JSON.stringify(objects['StatefulSet um-a'])).toMatch(
    /SINGLE_NODE_ADDRESS[^}]*:6007.*ANNOUNCE_SINGLE_NODE_ADDRESS[^}]*redis.example.com:30001.*"single-node","containerPort":6007/,
  );
  expect(JSON.stringify(objects['NetworkPolicy um-storage'])).toContain('6007');
});

test('probes every program with a request that its event loop must answer', () => {
  const objects = build({});
  for (const name of ['StatefulSet um-a', 'StatefulSet um-broker', 'Deployment um-coordinator'])
    expect(JSON.stringify(objects[name])).toMatch(
      /readinessProbe":{"httpGet.*livenessProbe":{"httpGet/,
    );
});

test('opens the metrics port of every pod, and only that port, to Prometheus', () => {
  const objects = build({});
  for (const name of ['StatefulSet um-a', 'StatefulSet um-broker', 'Deployment um-coordinator']) {
    expect(JSON.stringify(objects[name])).toMatch(
      /METRICS_ADDRESS","value":"\[::\]:9299".*"metrics","containerPort":9299/,
    );
  }
  const ports = [{ protocol: 'TCP', port: 9299 }];
  const prometheus = {
    namespaceSelector: {},
    podSelector: { matchLabels: { 'app.kubernetes.io/name': 'prometheus' } },
  };
  for (const component of ['storage', 'broker', 'coordinator']) {
    expect(objects[`NetworkPolicy um-${component}`]).toHaveProperty(
      'ingress',
      expect.arrayContaining([{ from: [prometheus], ports }]),
    );
  }
  const from = [{ ipBlock: { cidr: '10.0.0.0/8' } }];
  expect(build({ metrics: { allowFrom: from } })['NetworkPolicy um-coordinator']).toMatchObject({
    ingress: [{ from, ports }],
  });
  expect(build({ metrics: { allowFrom: [] } })['NetworkPolicy um-coordinator']).toMatchObject({
    ingress: [],
  });
});

test("opens the control port only to the cluster's own pods and the operator", () => {
  const objects = build({});
  expect(JSON.stringify(objects['StatefulSet um-a'])).toContain('"control","containerPort":15299');
  const { ingress } = objects['NetworkPolicy um-storage'] as { ingress: object[] };
  const rules = ingress
    .map((rule) => JSON.stringify(rule))
    .filter((rule) => rule.includes('15299'));
  expect(rules).toEqual([
    expect.stringMatching(/^\{"from":.*storage.*broker.*coordinator.*undermoon-operator/),
  ]);
  expect(JSON.stringify(objects['Service um'])).not.toContain('15299');
});

const ARCHIVE = { location: 's3://bucket/demo', keySecret: 'key', keep: '7d' };

test('gives the archiver access to the brokers and Redis, but no admin credentials', () => {
  const objects = build({ backup: ARCHIVE });
  const { spec } = (
    objects['Deployment um-backup'] as { template: { spec: Record<string, object[]> } }
  ).template;
  expect(JSON.stringify(spec['initContainers'])).toContain('admin-secrets');
  expect(JSON.stringify(spec['containers'])).not.toContain('admin-secrets');
  const sources = [{ secret: { items: [{ key: 'redis-password' }] } }];
  expect(spec['volumes']?.[0]).toMatchObject({ name: 'secrets', projected: { sources } });
  const ports = ['storage', 'broker']
    .flatMap((name) => (objects[`NetworkPolicy um-${name}`] as { ingress: object[] }).ingress)
    .map((rule) => JSON.stringify(rule))
    .flatMap((rule) => (rule.includes('"backup"') ? rule.match(/\d+/g) : []));
  expect(ports).toEqual(['7001', '7002', '7799']);
});

test('passes the source of snapshots to the archiver', () => {
  const objects = build({ backup: { ...ARCHIVE, snapshotFrom: 'master' } });
  expect(JSON.stringify(objects['Deployment um-backup'])).toContain('"--snapshot-from","master"]');
});

test('passes the time between uploads to the archiver', () => {
  const objects = build({ backup: { ...ARCHIVE, uploadInterval: '200ms' } });
  expect(JSON.stringify(objects['Deployment um-backup'])).toContain('"--upload-interval","200ms"]');
});

test("gives the archiver's containers the certificate authority of S3", () => {
  const { spec } = (
    build({ backup: { ...ARCHIVE, caSecret: 'minio' } })['Deployment um-backup'] as {
      template: { spec: Record<string, object[]> };
    }
  ).template;
  expect(spec['volumes']).toContainEqual({
    name: 's3-ca',
    secret: { secretName: 'minio', items: [{ key: 'ca.crt', path: 'ca.crt' }] },
  });
  for (const name of ['initContainers', 'containers']) {
    const text = JSON.stringify(spec[name]);
    expect(text).toContain('{"name":"AWS_CA_BUNDLE","value":"/etc/undermoon/s3/ca.crt"}');
    expect(text).toContain('{"name":"s3-ca","mountPath":"/etc/undermoon/s3"');
  }
});

test('does not replace other pods when a backup is added', () => {
  expect(build({ backup: ARCHIVE })).toMatchObject(build({}));
});

test.each([
  [{}, { requests: { cpu: '100m', memory: '1Gi' } }],
  [{ requests: { memory: '320Mi' } }, { requests: { cpu: '100m', memory: '320Mi' } }],
  [{ requests: { cpu: 2 } }, { requests: { cpu: 2, memory: '1Gi' } }],
  [{ limits: { cpu: '50m' } }, { requests: { memory: '1Gi' }, limits: { cpu: '50m' } }],
])('completes the resources %j of Redis from the defaults and maxMemory', (redis, resources) => {
  const set = build({ maxMemory: 768, resources: { redis } })['StatefulSet um-a'];
  expect(set).toHaveProperty('template.spec.initContainers.0.resources', resources);
});

test.each(['requests', 'limits'])('maxMemory replaces no pod if Redis has memory %s', (field) => {
  const resources = { redis: { [field]: { memory: '8Gi' } } };
  const changed = { resources, maxMemory: 4096, maxMemoryPolicy: 'allkeys-lru' };
  expect(build(changed)).toEqual(build({ resources }));
});

test.each([
  [undefined, { runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }],
  [{ runAsUser: 5 }, { runAsUser: 5, fsGroup: 5 }],
  [
    { runAsUser: 5, fsGroup: 6 },
    { runAsUser: 5, fsGroup: 6 },
  ],
  [{}, {}],
])('gives every pod its labels and the security context %j', (podSecurityContext, ids) => {
  const podLabels = { team: 'cache', 'app.kubernetes.io/instance': 'other' };
  const objects = build(
    { podSecurityContext, podLabels, backup: ARCHIVE, restore: ARCHIVE },
    { stage: 'Pending', isRestoring: true, createsJob: true, hasArchiver: true },
  );
  const workloads = Object.keys(objects).filter((name) =>
    /^(StatefulSet|Deployment|Job)/.test(name),
  );
  expect(workloads).toHaveLength(6);
  for (const name of workloads) {
    const labels = { team: 'cache', 'app.kubernetes.io/instance': 'um' };
    expect(objects[name]).toMatchObject({ template: { metadata: { labels } } });
    expect(objects[name]).toHaveProperty('template.spec.securityContext', {
      ...ids,
      runAsNonRoot: true,
      fsGroupChangePolicy: 'OnRootMismatch',
      seccompProfile: { type: 'RuntimeDefault' },
    });
  }
});

test('restores with the modules of the cluster, and without client Services', () => {
  const redisArgs = ['--io-threads', '2', '--loadmodule', 'json.so', 'x', '--hz', '5'];
  const plan = {
    stage: 'Pending',
    isRestoring: true,
    createsJob: true,
    hasArchiver: false,
  } as const;
  const objects = build(
    { restore: ARCHIVE, redisArgs, externalAccess: { type: 'NodePort' } },
    plan,
  );
  expect(JSON.stringify(objects['Job um-restore'])).toContain(
    '"scratch","--loadmodule","json.so","x"]',
  );
  expect(objects['Job um-restore']).toHaveProperty('podFailurePolicy.rules.1', {
    action: 'FailJob',
    onExitCodes: { containerName: 'restore', operator: 'In', values: [3, 4] },
  });
  const services = Object.keys(objects).filter((name) => name.startsWith('Service '));
  expect(services).toEqual(['Service um-broker', 'Service um-storage']);
});

test("writes the brokers' audit log to the node's disk", () => {
  const { spec } = (
    build({})['StatefulSet um-broker'] as {
      template: { spec: { volumes: object[]; containers: [Record<string, object[]>] } };
    }
  ).template;
  const [{ env, volumeMounts }] = spec.containers;
  const value = '/var/lib/undermoon/audit.log';
  expect(env).toContainEqual({ name: 'UNDERMOON_AUDIT_FILE', value });
  expect(volumeMounts).toContainEqual({ name: 'audit', mountPath: '/var/lib/undermoon' });
  expect(spec.volumes).toContainEqual({ name: 'audit', emptyDir: {} });
});
