import { readFileSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { KubernetesError } from './errors.ts';

const ACCOUNT_FOLDER = '/var/run/secrets/kubernetes.io/serviceaccount';

/** Address and credentials of an API server. */
export interface KubernetesConnection {
  /** Base URL: `https://host:port`, or `http://…` for `kubectl proxy`. */
  readonly server: string;
  /**
   * Returns the bearer token. Called for every request, because service account tokens rotate. Use `null` to send
   * none.
   */
  readonly token: (() => string) | null;
  /** CA certificate in PEM format, or `null` to use the Node.js trust store. */
  readonly ca: string | null;
}

/** Returns the in-cluster connection of the pod's service account. Throws `KubernetesError` outside a pod. */
export function loadInClusterConnection(): KubernetesConnection {
  const ca = readAccountFile('ca.crt');
  // oxlint-disable-next-line node/no-process-env -- Kubernetes passes the address only this way
  return { server: locateServer(process.env), token: () => readAccountFile('token').trim(), ca };
}

/** Returns the URL that Kubernetes gives to every container. Unlike a name, it works while the cluster's DNS is down. */
export function locateServer(env: Readonly<Record<string, string | undefined>>): string {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = env;
  if (host && port) return `https://${isIPv6(host) ? `[${host}]` : host}:${port}`;
  const message =
    'not running in a pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT must be set';
  throw new KubernetesError(0, 'Unreachable', message);
}

function readAccountFile(name: string): string {
  try {
    return readFileSync(`${ACCOUNT_FOLDER}/${name}`, 'utf8');
  } catch (cause) {
    const message = `not running in a pod with a service account: cannot read ${ACCOUNT_FOLDER}/${name}`;
    throw new KubernetesError(0, 'Unreachable', message, { cause });
  }
}
