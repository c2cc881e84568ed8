import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { UNDERMOON } from './resource.ts';

type Schema = Readonly<Record<string, unknown>>;

const CHUNKS_MAX = 256;

const text = (description: string, more: Schema = {}): Schema => ({
  type: 'string',
  description,
  ...more,
});
const count = (description: string, more: Schema): Schema => ({
  type: 'integer',
  format: 'int32',
  description,
  ...more,
});
const texts = (description: string): Schema => ({
  type: 'object',
  description,
  additionalProperties: { type: 'string' },
});
/** Of a type that Kubernetes has: it checks that itself, where it is used. */
const foreign = (description: string): Schema => ({
  type: 'object',
  description,
  'x-kubernetes-preserve-unknown-fields': true,
});

const never = (field: string): Schema => ({
  rule: 'self == oldSelf',
  message: `${field} cannot be changed: make another cluster and copy the data`,
});

/** The schema of `spec`, with defaults that go with an image of `version`. */
function specSchema(version: string): Schema {
  return {
    type: 'object',
    required: ['clusterName'],
    properties: {
      ...clusterSchemas(),
      ...imageSchemas(version),
      ...placementSchemas(),
      ...programSchemas(),
      persistence: {
        type: 'object',
        description: 'A volume for each storage pod, to which Redis writes every command.',
        default: {},
        properties: {
          enabled: { type: 'boolean', default: true },
          size: text('Of each volume.', { default: '8Gi' }),
          storageClassName: text('Left out: the default class.'),
        },
        'x-kubernetes-validations': [never('persistence')],
      },
      deletionPolicy: text(
        'What becomes of volumes, metadata and passwords when this resource is deleted. Retain: a resource of the same name goes on with all data.',
        { enum: ['Retain', 'Delete'], default: 'Retain' },
      ),
      paused: {
        type: 'boolean',
        description: 'The operator looks, and changes nothing.',
        default: false,
      },
    },
  };
}

const EVICTIONS = ['noeviction', 'allkeys-lru', 'allkeys-lfu', 'allkeys-random'];
const EVICTIONS_OF_SOME = ['volatile-lru', 'volatile-lfu', 'volatile-random', 'volatile-ttl'];

const clusterSchemas = (): Schema => ({
  clusterName: text('Name of the Redis cluster.', {
    minLength: 1,
    maxLength: 31,
    pattern: '^[A-Za-z0-9]([-_A-Za-z0-9]*[A-Za-z0-9])?$',
    'x-kubernetes-validations': [never('clusterName')],
  }),
  chunkNumber: count(
    'Size: a chunk is two pods on two nodes, with two masters and their replicas.',
    {
      minimum: 1,
      maximum: CHUNKS_MAX,
      default: 1,
    },
  ),
  maxMemory: count('Memory for the data of each Redis server, in MB. A pod has two.', {
    minimum: 1,
    default: 256,
  }),
  maxMemoryPolicy: text(
    'What Redis does when its memory is full. Others than noeviction remove keys.',
    {
      default: 'noeviction',
      enum: [...EVICTIONS, ...EVICTIONS_OF_SOME],
    },
  ),
  durability: text(
    'When a write is acknowledged. async: when the master has it, as Redis does; replicated: when its replica has it, too, while there is one; replicated_strict: never without a replica.',
    { enum: ['async', 'replicated', 'replicated_strict'], default: 'replicated' },
  ),
  port: count('Port of clients.', {
    minimum: 1,
    maximum: 65_535,
    default: 5299,
    'x-kubernetes-validations': [
      never('port'),
      { rule: '!(self in [7001, 7002, 7003])', message: 'the pods use this port themselves' },
    ],
  }),
  passwordSecret: text('Name of a Secret whose key "password" is the password of clients.'),
});

const programSchemas = (): Schema => ({
  settings: {
    type: 'object',
    description: 'Settings of the programs by their keys, as in docs/reference/configuration.md.',
    properties: {
      proxy: texts('Of undermoon-proxy.'),
      broker: texts('Of undermoon-broker.'),
      coordinator: texts('Of undermoon-coordinator.'),
    },
  },
  redisArgs: {
    type: 'array',
    description: 'More words for the command line of the Redis servers, such as --io-threads 2.',
    items: { type: 'string' },
  },
  clusterDomain: text('What the names of all services end in.', {
    default: 'cluster.local',
    'x-kubernetes-validations': [never('clusterDomain')],
  }),
});

const imageSchemas = (version: string): Schema => ({
  image: text('Image of undermoon.', { minLength: 1, default: `undermoon/undermoon:${version}` }),
  redisImage: text('Image of Redis 6.2 or later, or Valkey.', {
    minLength: 1,
    default: 'docker.io/valkey/valkey:8',
  }),
  imagePullPolicy: text('For all images.', {
    enum: ['Always', 'IfNotPresent', 'Never'],
    default: 'IfNotPresent',
  }),
  imagePullSecrets: {
    type: 'array',
    items: { type: 'object', required: ['name'], properties: { name: { type: 'string' } } },
  },
});

const placementSchemas = (): Schema => ({
  brokers: count('Pods that keep the metadata. Any of them can do it alone.', {
    minimum: 1,
    maximum: 9,
    default: 2,
  }),
  coordinators: count('Pods that notice failures; most of them have to agree.', {
    minimum: 1,
    maximum: 9,
    default: 3,
  }),
  separateNodes: text(
    'Whether the two pods of a chunk must have different nodes. Preferred: with one node, its loss is the loss of everything.',
    { enum: ['Required', 'Preferred'], default: 'Required' },
  ),
  resources: {
    type: 'object',
    description:
      'Of the containers of each kind. Those of which nothing is said ask for a twentieth of a processor, and for no memory.',
    properties: {
      proxy: foreign('Of proxies.'),
      redis: foreign('Of each Redis server.'),
      broker: foreign('Of brokers.'),
      coordinator: foreign('Of coordinators.'),
    },
  },
  nodeSelector: texts('Of all pods.'),
  tolerations: { type: 'array', description: 'Of all pods.', items: foreign('A toleration.') },
});

const STATUS: Schema = {
  type: 'object',
  properties: {
    observedGeneration: { type: 'integer', format: 'int64' },
    phase: { type: 'string' },
    message: { type: 'string' },
    selector: { type: 'string' },
    chunkNumber: { type: 'integer', format: 'int32' },
    readyPods: { type: 'string' },
    created: { type: 'boolean' },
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

/** The definition of the resource, for an image of `version`. */
export function undermoonDefinition(version: string): KubernetesObject {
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
              specReplicasPath: '.spec.chunkNumber',
              statusReplicasPath: '.status.chunkNumber',
              labelSelectorPath: '.status.selector',
            },
          },
          additionalPrinterColumns: [
            column('Phase', '.status.phase'),
            column('Wanted', '.spec.chunkNumber', 'integer'),
            column('Chunks', '.status.chunkNumber', 'integer'),
            column('Pods', '.status.readyPods'),
            column('Message', '.status.message'),
            column('Age', '.metadata.creationTimestamp', 'date'),
          ],
          schema: {
            openAPIV3Schema: {
              type: 'object',
              description: 'A Redis cluster of undermoon.',
              required: ['spec'],
              properties: { spec: specSchema(version), status: STATUS },
              'x-kubernetes-validations': [
                {
                  rule: "size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
                  message:
                    'the name has at most 40 characters out of a-z, 0-9 and -, and begins with a letter',
                },
              ],
            },
          },
        },
      ],
    },
  };
}

/** The schema for the values of the chart that makes one resource. */
export function valuesSchema(version: string): Schema {
  const { properties } = specSchema(version);
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    type: 'object',
    additionalProperties: false,
    properties: {
      global: { type: 'object' },
      fullnameOverride: { type: 'string' },
      // What the API server would drop without a word is refused here.
      cluster: { type: 'object', additionalProperties: false, properties },
    },
  };
}
