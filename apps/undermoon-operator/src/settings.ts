import type { ProgramWithRules, SettingRequirement } from '@undermoon/settings';

/** The operator's settings. */
export const OPERATOR_SETTINGS = {
  address: {
    type: 'address',
    group: 'Addresses',
    default: '127.0.0.1:8080',
    isListener: true,
    doc: 'Listen address of the `/healthz` endpoint. Port 0 selects a free port.',
  },
  metrics_address: {
    type: 'address',
    group: 'Addresses',
    default: null,
    unset: 'disabled',
    isListener: true,
    doc: 'Listen address for Prometheus metrics at `/metrics`, without authentication or TLS.',
  },
  namespace: {
    type: 'list',
    item: 'namespace',
    group: 'Kubernetes',
    default: [],
    doc: 'Namespaces to watch for clusters. If empty, all namespaces are watched.',
  },
  image: {
    type: 'string',
    group: 'Kubernetes',
    default: null,
    unset: '`localhost/undermoon` of the same version',
    isEmptyAllowed: false,
    doc: 'Container image of clusters that do not set `spec.image`.',
  },
  lease_namespace: {
    type: 'string',
    group: 'Kubernetes',
    default: 'default',
    isEmptyAllowed: false,
    doc: 'Namespace of the `undermoon-operator` Lease, which is used for leader election.',
  },
  identity: {
    type: 'string',
    group: 'Kubernetes',
    default: null,
    unset: 'host name and process id',
    isEmptyAllowed: false,
    doc: 'Identity used for leader election. Must be unique per operator instance.',
  },
  kubernetes_server: {
    type: 'string',
    group: 'Kubernetes',
    default: '',
    doc: 'URL of the Kubernetes API server, for example from `kubectl proxy`. If empty, the in-cluster configuration and service account are used.',
  },
  kubernetes_token: {
    type: 'string',
    group: 'Kubernetes',
    default: null,
    unset: 'none',
    secret: true,
    isEmptyAllowed: false,
    doc: 'Bearer token for `kubernetes_server`.',
  },
  kubernetes_ca_file: {
    type: 'string',
    group: 'Kubernetes',
    default: '',
    doc: 'Path of the CA certificate (PEM) used to verify `kubernetes_server`. If empty, the CAs that Node.js trusts are used.',
  },
} as const;

const REQUIREMENTS: readonly SettingRequirement<typeof OPERATOR_SETTINGS>[] = [
  {
    names: ['kubernetes_token', 'kubernetes_ca_file'],
    isMet: (values) => values.kubernetes_server !== '',
    otherwise: 'without kubernetes_server',
  },
  {
    names: ['kubernetes_ca_file'],
    isMet: (values) => /^https:/i.test(values.kubernetes_server),
    otherwise: 'unless kubernetes_server starts with https://',
  },
];

/** The definition of the `undermoon-operator` command. */
export const OPERATOR_PROGRAM: ProgramWithRules<typeof OPERATOR_SETTINGS> = {
  name: 'undermoon-operator',
  summary: 'Runs Redis clusters on Kubernetes, as defined by Undermoon custom resources.',
  fileName: 'operator.toml',
  settings: OPERATOR_SETTINGS,
  requirements: REQUIREMENTS,
  obsolete: [],
  examples: [
    'undermoon-operator --namespace redis --lease-namespace redis',
    'undermoon-operator --kubernetes-server http://127.0.0.1:8001',
  ],
  commonSettings: {
    namespace: 'Namespaces to watch, instead of all of them.',
    lease_namespace: 'Namespace of the Lease for leader election.',
    kubernetes_server: 'URL of the API server, for running outside of a pod.',
    address: 'Listen address of `/healthz`.',
  },
  describeNextStep:
    () => `This operator does nothing until an Undermoon resource exists. Next, create one with the Helm chart
undermoon-cluster, and watch it with: kubectl get undermoon --watch`,
};
