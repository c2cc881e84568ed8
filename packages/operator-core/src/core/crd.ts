import { REDIS_PORTS, SINGLE_NODE_PORT } from './shape.ts';
import { REPLICAS_MAX } from '@undermoon/broker-api/internal';
import {
  CLIENT_PORTS,
  CLUSTER_DEFAULTS,
  DURABILITIES,
  HOST_PORTS,
  KUBERNETES_PROXY_PORT,
  VALKEY_IMAGE,
} from '@undermoon/cluster-meta';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { ARCHIVE_RULES, backupSchemas } from './crd-archives.ts';
import {
  arrayField,
  integerField,
  nameField,
  objectField,
  opaqueField,
  type Schema,
  stringField,
  stringMapField,
} from './crd-fields.ts';
import { MIXED_LAYOUTS, UNDERMOON } from './resource.ts';

const SIZE_RANGE = { minimum: 1, maximum: 256 };

const settingsField = (component: string): Schema => ({
  ...stringMapField(`Settings for undermoon-${component}.`),
  'x-kubernetes-validations': [
    {
      rule: "!('metrics_address' in self) && !('ready_address' in self)",
      message:
        'metrics_address and ready_address cannot be set, because the probes use their ports',
    },
  ],
});

const immutableRule = (field: string): Schema => ({
  rule: 'self == oldSelf',
  message: `${field} cannot be changed: create a new cluster and import the data`,
});

/** Builds the schema of `spec`, with `more` fields than those that users set. */
function specSchema(more: Schema = {}): Schema {
  return {
    type: 'object',
    required: ['clusterName'],
    properties: {
      ...clusterSchemas(),
      ...shapeSchemas(),
      ...more,
      ...securitySchemas(),
      ...backupSchemas(),
      ...imageSchemas(),
      ...placementSchemas(),
      ...podSchemas(),
      ...programSchemas(),
      externalAccess: externalAccessSchema(),
      metrics: metricsSchema(),
      persistence: persistenceSchema(),
      deletionPolicy: stringField(
        'Controls whether volumes, metadata and passwords are deleted with this resource. With Retain, a new resource of the same name reuses the data.',
        { enum: ['Retain', 'Delete'], default: 'Retain' },
      ),
      paused: {
        type: 'boolean',
        description: 'Pauses reconciliation. The operator still updates the status.',
        default: false,
      },
    },
    'x-kubernetes-validations': [
      ...SHAPE_RULES,
      {
        // Redis serves TLS and plaintext on different ports, so old and new pods could not replicate each other.
        rule: 'has(self.tls) == has(oldSelf.tls)',
        message: 'tls cannot be added or removed: create a new cluster and import the data',
      },
      ...ARCHIVE_RULES,
    ],
  };
}

const GENERAL_POLICIES = ['noeviction', 'allkeys-lru', 'allkeys-lfu', 'allkeys-random'];
const VOLATILE_POLICIES = ['volatile-lru', 'volatile-lfu', 'volatile-random', 'volatile-ttl'];

const RESERVED_PORTS = [
  ...CLIENT_PORTS.map((name) => HOST_PORTS[name]),
  HOST_PORTS.ready,
  SINGLE_NODE_PORT,
  ...REDIS_PORTS,
  HOST_PORTS.proxyMetrics,
].join(', ');

const clusterSchemas = (): Schema => ({
  clusterName: stringField('Name of the Redis cluster.', {
    minLength: 1,
    maxLength: 31,
    pattern: '^[A-Za-z0-9]([-_A-Za-z0-9]*[A-Za-z0-9])?$',
    'x-kubernetes-validations': [immutableRule('clusterName')],
  }),
  maxMemory: integerField(
    'maxmemory of each Redis server, in MB. Its default memory request follows.',
    {
      minimum: 1,
      default: 256,
    },
  ),
  maxMemoryPolicy: stringField(
    'Redis maxmemory-policy. Every policy except noeviction deletes keys when memory is full.',
    {
      default: 'noeviction',
      enum: [...GENERAL_POLICIES, ...VOLATILE_POLICIES],
    },
  ),
  durability: stringField(
    'Write acknowledgement mode. async acknowledges once the master has the write, as Redis does; replicated also waits for the replica while one is available; replicated_strict always requires the replica.',
    { enum: DURABILITIES, default: CLUSTER_DEFAULTS.durability },
  ),
  sharding: {
    type: 'boolean',
    description: 'With false and shards: 1, database 0 behaves as on a single server.',
    default: true,
  },
  failoverMaxLoss: integerField(
    'Seconds that a replica may fall behind and still be promoted automatically. With async, a failover can lose this much plus 3 seconds of writes; replicated_strict loses none, and replicated ignores the setting. With 0, the replica must be in sync.',
    { minimum: 0, default: 30 },
  ),
  port: integerField('Port that clients connect to.', {
    minimum: 1,
    maximum: 65_535,
    default: KUBERNETES_PROXY_PORT,
    'x-kubernetes-validations': [
      immutableRule('port'),
      {
        rule: `!(self in [${RESERVED_PORTS}])`,
        message: `ports ${RESERVED_PORTS} are used by the pods themselves`,
      },
    ],
  }),
});

const shapeSchemas = (): Schema => ({
  shards: integerField(
    'Number of shards. Each has one pod for its master and one for each replica, on different nodes.',
    SIZE_RANGE,
  ),
  replicasPerShard: integerField(
    'Number of replicas of each shard; 1 if unset. With 0, a shard is unavailable whenever its pod restarts.',
    { minimum: 0, maximum: REPLICAS_MAX },
  ),
  chunkNumber: integerField(
    'Number of chunks, instead of shards; 1 if neither is set. A chunk is two pods on different nodes, with two masters and their replicas.',
    SIZE_RANGE,
  ),
});

const SCALE = integerField(
  'The field that kubectl scale changes. The operator keeps it equal to shards or chunkNumber, so leave it out of your manifests.',
  SIZE_RANGE,
);

const SHAPE_RULES: readonly Schema[] = [
  {
    rule: 'has(self.shards) ? !has(self.chunkNumber) : !has(self.replicasPerShard)',
    message: MIXED_LAYOUTS,
  },
  {
    rule: 'has(self.shards) == has(oldSelf.shards)',
    message:
      'cannot switch between chunkNumber and shards: create a new cluster and import the data',
  },
  {
    rule: "self.durability != 'replicated_strict' || !has(self.replicasPerShard) || self.replicasPerShard > 0",
    message: 'the durability replicated_strict needs at least one replica per shard',
  },
  {
    rule: 'self.sharding || has(self.shards) && self.shards == 1',
    message: 'sharding: false needs shards: 1',
  },
  {
    rule: 'self.sharding || !has(self.scale) || self.scale == 1 || has(oldSelf.scale) && self.scale == oldSelf.scale',
    message: 'a cluster without sharding has only one shard; set sharding to true first',
  },
];

const securitySchemas = (): Schema => ({
  passwordSecret: nameField(
    'Name of a Secret whose "password" key holds the client password. If unset, a password is generated.',
  ),
  credentialsSecret: nameField(
    'Name of a Secret with the keys password, control-password, redis-password and broker-token. If unset, the operator generates the Secret <name>-passwords.',
  ),
  tls: {
    type: 'object',
    description: 'Requires TLS on every connection. Cannot be added or removed later.',
    required: ['secretName'],
    properties: {
      secretName: nameField(
        'Name of a Secret with the keys tls.crt, tls.key and ca.crt, such as that of a cert-manager Certificate.',
      ),
    },
  },
  users: {
    type: 'array',
    description:
      'ACL users. A user that is removed from this list is deleted. Users that were never listed are left alone.',
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['name'],
    items: userSchema(),
  },
});

const userSchema = (): Schema => ({
  type: 'object',
  required: ['name', 'rules', 'passwordSecret'],
  properties: {
    name: nameField('User name.'),
    rules: stringField(
      'ACL SETUSER rules without passwords, such as "~app:* +@read +@write". The user is enabled unless they contain "off".',
    ),
    passwordSecret: {
      type: 'object',
      description: 'The Secret that holds the passwords of the user, one per line.',
      required: ['name'],
      properties: {
        name: nameField('Name of the Secret.'),
        key: stringField('Key in the Secret.', { default: 'password' }),
      },
    },
    maxConnections: integerField('Maximum number of connections to each proxy; 0 for no limit.', {
      minimum: 0,
      default: 0,
    }),
    maxCommandsPerSecond: integerField('Maximum command rate on each proxy; 0 for no limit.', {
      minimum: 0,
      default: 0,
    }),
  },
});

const programSchemas = (): Schema => ({
  settings: objectField(
    'Additional settings for each component, by the keys in docs/reference/configuration.md.',
    {
      proxy: settingsField('proxy'),
      broker: settingsField('broker'),
      coordinator: settingsField('coordinator'),
    },
  ),
  redisArgs: {
    type: 'array',
    description: 'Additional command-line arguments for the Redis servers, such as --io-threads 2.',
    maxItems: 100,
    items: {
      type: 'string',
      maxLength: 1024,
      'x-kubernetes-validations': [
        {
          // The operator decides from these fields whether the data fits, and whether it survives a restart.
          rule: "!self.matches('(?i)^--(maxmemory|maxmemory-policy|appendonly|dir)( |$)')",
          message: 'use maxMemory, maxMemoryPolicy or persistence to set this parameter',
        },
      ],
    },
  },
  clusterDomain: stringField('DNS domain of the Kubernetes cluster.', {
    default: 'cluster.local',
    'x-kubernetes-validations': [immutableRule('clusterDomain')],
  }),
});

const imageSchemas = (): Schema => ({
  image: nameField(
    "Container image for proxies, brokers and coordinators. If unset, the cluster uses the operator's image and is upgraded with the operator.",
  ),
  redisImage: stringField(
    'Container image for Redis (6.2 or later) or Valkey. Before Redis 7 or without bash, every restart needs a full sync.',
    {
      minLength: 1,
      default: VALKEY_IMAGE,
    },
  ),
  imagePullPolicy: stringField('Pull policy for all images.', {
    enum: ['Always', 'IfNotPresent', 'Never'],
    default: 'IfNotPresent',
  }),
  imagePullSecrets: {
    type: 'array',
    items: { type: 'object', required: ['name'], properties: { name: { type: 'string' } } },
  },
});

const placementSchemas = (): Schema => ({
  brokers: integerField(
    'Number of broker pods. Brokers manage the metadata. At least two are needed to survive the loss of a node.',
    {
      minimum: 1,
      maximum: 9,
      default: 2,
    },
  ),
  coordinators: integerField(
    'Number of coordinator pods. Coordinators detect failures; a majority must agree.',
    {
      minimum: 1,
      maximum: 9,
      default: 3,
    },
  ),
  separateNodes: stringField(
    'With Required, the pods of a shard or chunk never share a node, and no node gets all brokers or all coordinators. Use Preferred on a single node; losing a shared node loses the data on it.',
    { enum: ['Required', 'Preferred'], default: 'Required' },
  ),
  resources: objectField(
    'Resource requests and limits for each container type. CPU and memory each keep their default request unless you set a request or a limit for them.',
    {
      proxy: opaqueField('Resources of each proxy.'),
      redis: opaqueField('Resources of each Redis server.'),
      broker: opaqueField('Resources of each broker.'),
      coordinator: opaqueField('Resources of each coordinator.'),
      backup: opaqueField('Resources of the archiver, the standby and the restore command.'),
    },
  ),
  nodeSelector: stringMapField('Node selector for all pods.'),
  tolerations: arrayField('Tolerations for all pods.', opaqueField('A toleration.')),
});

const podSchemas = (): Schema => ({
  affinity: objectField("Affinity of all pods, in addition to the operator's own anti-affinity.", {
    nodeAffinity: opaqueField('Node affinity.'),
    podAffinity: opaqueField('Pod affinity.'),
    podAntiAffinity: opaqueField('Pod anti-affinity.'),
  }),
  priorityClassName: nameField('Priority class of all pods.'),
  podAnnotations: stringMapField('Annotations of all pods.'),
  podLabels: stringMapField("Labels of all pods. They cannot override the operator's own."),
  podSecurityContext: opaqueField(
    'Security context of all pods. It replaces the default user and group 1000, so set runAsUser unless the platform assigns one. fsGroup defaults to runAsUser.',
  ),
  sidecars: arrayField(
    'Additional containers in each storage pod, such as a Redis exporter.',
    opaqueField('A container.'),
  ),
});

const externalAccessSchema = (): Schema => ({
  type: 'object',
  description:
    'Creates the Service <name>-external, on whose port 6379 the cluster behaves like a single Redis server.',
  required: ['type'],
  properties: {
    type: stringField('Type of the Service.', { enum: ['LoadBalancer', 'NodePort'] }),
    clusterAddress: stringField(
      'The host:port at which cluster clients reach the Service, and see one node with all slots. The Service gets that port, which is also its node port with NodePort. A change replaces the storage pods.',
      { pattern: '^([A-Za-z0-9.-]+|\\[[0-9A-Fa-f:]+\\]):[1-9][0-9]{0,4}$', maxLength: 260 },
    ),
    annotations: stringMapField('Annotations of the Service.'),
    loadBalancerSourceRanges: arrayField(
      'Client networks, in CIDR notation, that the load balancer accepts. If unset, it accepts all.',
      { type: 'string' },
    ),
  },
  'x-kubernetes-validations': [
    {
      rule: "!has(self.clusterAddress) || !self.clusterAddress.endsWith(':6379') && int(self.clusterAddress.substring(self.clusterAddress.lastIndexOf(':') + 1)) < 65536",
      message:
        'clusterAddress needs a port up to 65535 other than 6379, which serves other clients',
    },
  ],
});

const metricsSchema = (): Schema =>
  objectField(
    `Proxies, brokers and coordinators serve Prometheus metrics on port ${HOST_PORTS.proxyMetrics}.`,
    {
      allowFrom: arrayField(
        'NetworkPolicy peers that may connect to the metrics port. If unset, pods with the label app.kubernetes.io/name=prometheus in any namespace may. An empty list admits none.',
        opaqueField('A NetworkPolicy peer.'),
      ),
    },
  );

const STATUS: Schema = {
  type: 'object',
  properties: {
    observedGeneration: { type: 'integer', format: 'int64' },
    phase: { type: 'string' },
    message: { type: 'string' },
    selector: { type: 'string' },
    layout: { type: 'string' },
    shards: { type: 'integer', format: 'int32' },
    replicasPerShard: { type: 'integer', format: 'int32' },
    scale: { type: 'integer', format: 'int32' },
    readyPods: { type: 'string' },
    restore: { type: 'string' },
    role: { type: 'string' },
    standbyLocation: { type: 'string' },
    standbyLag: { type: 'string' },
    created: { type: 'boolean' },
    users: { type: 'array', items: { type: 'string' } },
    conditions: {
      type: 'array',
      'x-kubernetes-list-type': 'map',
      'x-kubernetes-list-map-keys': ['type'],
      items: {
        type: 'object',
        required: ['type', 'status', 'reason', 'message', 'lastTransitionTime'],
        properties: {
          type: { type: 'string' },
          status: { type: 'string', enum: ['True', 'False', 'Unknown'] },
          reason: { type: 'string' },
          message: { type: 'string' },
          lastTransitionTime: { type: 'string', format: 'date-time' },
          observedGeneration: { type: 'integer', format: 'int64' },
        },
      },
    },
  },
};

const column = (name: string, jsonPath: string, type = 'string', priority = 0): Schema => ({
  name,
  jsonPath,
  type,
  priority,
});

/** Builds the `Undermoon` CustomResourceDefinition. */
export function buildCrd(): KubernetesObject {
  const [group = '', apiVersion = ''] = UNDERMOON.apiVersion.split('/');
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${UNDERMOON.plural}.${group}` },
    spec: {
      group,
      scope: 'Namespaced',
      names: {
        kind: UNDERMOON.kind,
        listKind: `${UNDERMOON.kind}List`,
        plural: UNDERMOON.plural,
        singular: 'undermoon',
        shortNames: ['um'],
        categories: ['all'],
      },
      versions: [
        {
          name: apiVersion,
          served: true,
          storage: true,
          subresources: {
            status: {},
            scale: {
              specReplicasPath: '.spec.scale',
              statusReplicasPath: '.status.scale',
              labelSelectorPath: '.status.selector',
            },
          },
          additionalPrinterColumns: [
            column('Phase', '.status.phase'),
            column('Shards', '.status.shards', 'integer'),
            column('Replicas', '.status.replicasPerShard', 'integer'),
            column('Pods', '.status.readyPods'),
            column('Lag', '.status.standbyLag', 'string', 1),
            column('Message', '.status.message'),
            column('Age', '.metadata.creationTimestamp', 'date'),
          ],
          schema: {
            openAPIV3Schema: {
              type: 'object',
              description: 'A Redis cluster managed by undermoon.',
              required: ['spec'],
              properties: { spec: specSchema({ scale: SCALE }), status: STATUS },
              'x-kubernetes-validations': [
                {
                  rule: "size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
                  message:
                    'the name must start with a letter and have at most 40 characters (a-z, 0-9 and -)',
                },
              ],
            },
          },
        },
      ],
    },
  };
}

/** Builds the JSON schema for the values of the `undermoon-cluster` Helm chart. */
export function buildValuesSchema(): Schema {
  const { properties } = specSchema();
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    type: 'object',
    additionalProperties: false,
    properties: {
      global: { type: 'object' },
      fullnameOverride: { type: 'string' },
      // Reject unknown fields here, because the API server would prune them silently.
      cluster: { type: 'object', additionalProperties: false, properties },
    },
  };
}

function persistenceSchema(): Schema {
  const classRule = immutableRule('persistence.storageClassName');
  return {
    type: 'object',
    description:
      'Gives each storage pod a persistent volume and enables the Redis append-only file.',
    default: {},
    properties: {
      enabled: {
        type: 'boolean',
        default: true,
        'x-kubernetes-validations': [immutableRule('persistence.enabled')],
      },
      size: stringField(
        'Size of each volume. Raising it expands the volumes, if their storage class allows that. They cannot shrink.',
        { default: '8Gi', pattern: '^[0-9]+([.][0-9]+)?([KMGTP]i|[kMGTP])?$' },
      ),
      storageClassName: stringField(
        'Storage class of the volumes. If unset, the default class is used.',
        { 'x-kubernetes-validations': [classRule] },
      ),
    },
    'x-kubernetes-validations': [
      { ...classRule, rule: 'has(self.storageClassName) == has(oldSelf.storageClassName)' },
    ],
  };
}
