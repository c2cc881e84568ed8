import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { getErrorMessage, parseSecretLines } from '@undermoon/runtime';
import { buildObject, getObjectNames, retainedMeta } from '../names.ts';
import type { Undermoon } from '../resource.ts';

type Json = Readonly<Record<string, unknown>>;

const CREDENTIALS = ['password', 'control-password', 'redis-password', 'broker-token'] as const;
const TLS_KEYS = ['tls.crt', 'tls.key', 'ca.crt'] as const;

/** A key of the credentials Secret. */
export type Credential = (typeof CREDENTIALS)[number];

/** Identifies one value of a Secret in the resource's namespace. */
export interface SecretKey {
  readonly name: string;
  readonly key: string;
}

/** The decoded values of the Secrets that exist, by Secret name and key. One that is not text is an error. */
export type SecretValues = ReadonlyMap<string, ReadonlyMap<string, string | Error>>;

const VOLUME = 'secrets';
const DIRECTORY = '/etc/undermoon/secrets';
/** Readable by the pod's `fsGroup` only. */
const FILE_MODE = 0o440;

/** Builds the Secret with generated credentials, calling `random` once for each. */
export function buildPasswordSecret(resource: Undermoon, random: () => string): KubernetesObject {
  const stringData = Object.fromEntries(CREDENTIALS.map((key) => [key, random()]));
  return buildObject('v1', 'Secret', retainedMeta(resource, getObjectNames(resource).passwords), {
    stringData,
  });
}

/** Returns where a credential is stored: in a Secret that the spec names, or else in the generated one. */
export function locateCredential(resource: Undermoon, key: Credential): SecretKey {
  const { credentialsSecret, passwordSecret } = resource.spec;
  const name = credentialsSecret ?? getObjectNames(resource).passwords;
  return { name: key === 'password' ? (passwordSecret ?? name) : name, key };
}

/** Lists the values that a pod with these credentials mounts, including the certificates. */
function listMountedKeys(resource: Undermoon, credentials: readonly Credential[]): SecretKey[] {
  const { tls } = resource.spec;
  return [
    ...credentials.map((key) => locateCredential(resource, key)),
    ...(tls === undefined ? [] : TLS_KEYS.map((key) => ({ name: tls.secretName, key }))),
  ];
}

/** Lists the names of all Secrets that a resource uses. */
export function listSecretNames(resource: Undermoon): readonly string[] {
  const users = resource.spec.users.map(({ passwordSecret }) => passwordSecret);
  const names = [...listMountedKeys(resource, CREDENTIALS), ...users].map(({ name }) => name);
  const keys = [resource.spec.backup, resource.spec.restore, resource.spec.standby]
    .flatMap((one) => [one?.keySecret, one?.caSecret])
    .filter((name) => name !== undefined);
  return [...new Set([...names, ...keys])];
}

/** Names a value in errors. */
export function formatSecretKey({ name, key }: SecretKey): string {
  return `the key ${key} of the Secret ${name}`;
}

/** Returns the secrets in a value, or none if it is unusable. During a rotation there are several, and the first is the one to send. */
export function readSecretLines(secrets: SecretValues, location: SecretKey): string[] {
  const lines = parseValue(secrets, location);
  return typeof lines === 'string' ? [] : lines;
}

/** Explains why a value is unusable, or returns `null`. */
export function findKeyProblem(secrets: SecretValues, location: SecretKey): string | null {
  const lines = parseValue(secrets, location);
  return typeof lines === 'string' ? lines : null;
}

function parseValue(secrets: SecretValues, location: SecretKey): string[] | string {
  const { name, key } = location;
  if (!secrets.has(name)) return `the Secret ${name} is missing`;
  const value = secrets.get(name)?.get(key) ?? '';
  if (typeof value !== 'string') return value.message;
  if (value.trim() === '') return `the Secret ${name} has no value for the key ${key}`;
  if (TLS_KEYS.some((each) => each === key)) return [value];
  try {
    return parseSecretLines(value, formatSecretKey(location));
  } catch (error) {
    return getErrorMessage(error);
  }
}

/**
 * Builds a shell command that prints the secrets in a file as `parseSecretLines` finds them, for containers without
 * Node.js. It prints none if the file has a zero byte.
 */
export function buildSecretReader(file: string): string {
  const rules = [
    String.raw`"s/^$(printf '\357\273\277')//"`,
    "'s/^[[:space:]]+|[[:space:]]+$//g'",
    String.raw`'/^$|^(#+|;+|\/\/)([[:space:]]|$)/d'`,
    String.raw`'s/^\\#/#/'`,
  ];
  const isText = String.raw`[ $(tr -cd '\000' <${file} | wc -c) = 0 ]`;
  return String.raw`${isText} && tr '\r' '\n' <${file} | LC_ALL=C sed -E -e ${rules.join(' -e ')}`;
}

/** Explains why pods cannot mount their credentials and certificates, or returns `null` if they can. */
export function findSecretProblem(resource: Undermoon, secrets: SecretValues): string | null {
  const problems = listMountedKeys(resource, CREDENTIALS).map((key) =>
    findKeyProblem(secrets, key),
  );
  return problems.find((problem) => problem !== null) ?? null;
}

/** Builds a volume with the certificates and the given credentials. The kubelet updates it when a Secret changes. */
export function buildSecretVolume(
  resource: Undermoon,
  credentials: readonly Credential[],
  name: string = VOLUME,
): Json {
  const sources = listMountedKeys(resource, credentials).map(({ name: secret, key }) => ({
    secret: { name: secret, items: [{ key, path: key }] },
  }));
  return { name, projected: { defaultMode: FILE_MODE, sources } };
}

/** Mounts a volume from `buildSecretVolume`. */
export const mountSecrets = (name: string = VOLUME): Json => ({
  name,
  mountPath: DIRECTORY,
  readOnly: true,
});

/** Returns the path of a mounted value. */
export const getSecretPath = (key: Credential | (typeof TLS_KEYS)[number]): string =>
  `${DIRECTORY}/${key}`;

/** Returns the variables that make an undermoon program require TLS, or none without `spec.tls`. */
export function buildTlsVariables({ spec }: Undermoon): Readonly<Record<string, string>> {
  if (spec.tls === undefined) return {};
  return {
    UNDERMOON_TLS_MODE: 'require',
    UNDERMOON_TLS_CERT_FILE: getSecretPath('tls.crt'),
    UNDERMOON_TLS_KEY_FILE: getSecretPath('tls.key'),
    UNDERMOON_TLS_CA_FILE: getSecretPath('ca.crt'),
  };
}
