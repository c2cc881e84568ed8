import { readFileSync } from 'node:fs';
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
  return {
    server: 'https://kubernetes.default.svc',
    token: () => readAccountFile('token').trim(),
    ca: readAccountFile('ca.crt'),
  };
}

function readAccountFile(name: string): string {
  try {
    return readFileSync(`${ACCOUNT_FOLDER}/${name}`, 'utf8');
  } catch (cause) {
    const message = `not running in a pod with a service account: cannot read ${ACCOUNT_FOLDER}/${name}`;
    throw new KubernetesError(0, 'Unreachable', message, { cause });
  }
}
