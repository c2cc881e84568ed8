import { KINDS, type KubernetesClient } from '@undermoon/kubernetes-client';
import { getErrorMessage } from '@undermoon/runtime';
import { decodeText } from '@undermoon/runtime/node';
import * as z from 'zod';
import { formatSecretKey, listSecretNames, type SecretValues } from '../core/objects/secrets.ts';
import type { Undermoon } from '../core/resource.ts';

const dataSchema = z.record(z.string(), z.string()).default({});

/** Fetches and decodes the Secrets that a resource uses. Those that do not exist are omitted. */
export async function fetchSecrets(
  kubernetes: KubernetesClient,
  resource: Undermoon,
): Promise<SecretValues> {
  const secrets = new Map<string, ReadonlyMap<string, string | Error>>();
  for (const name of listSecretNames(resource)) {
    const secret = await kubernetes.get(KINDS.secret, name, resource.namespace);
    if (secret === null) continue;
    const entries = Object.entries(dataSchema.parse(secret['data']));
    secrets.set(
      name,
      new Map(entries.map(([key, value]) => [key, decode(value, formatSecretKey({ name, key }))])),
    );
  }
  return secrets;
}

function decode(base64: string, name: string): string | Error {
  try {
    return decodeText(Buffer.from(base64, 'base64'), name);
  } catch (error) {
    return new Error(getErrorMessage(error));
  }
}
