import { gunzipSync, gzipSync } from 'node:zlib';
import type { ControlMember } from '@undermoon/broker-api';
import { controlMembersSchema, MEMBERS_ANNOTATION } from '@undermoon/broker-api/internal';
import {
  createKubernetesClient,
  KINDS,
  type KubernetesClient,
  type KubernetesConnection,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { getErrorMessage } from '@undermoon/runtime';
import { BrokerError } from '../../errors.ts';
import type { DocumentStore, StoredDocument } from '../document-storage.ts';

/** Options for `ConfigMapStore`. */
export interface ConfigMapStoreOptions {
  readonly connection: KubernetesConnection;
  readonly name: string;
  readonly namespace: string;
  readonly timeoutMs: number;
  /** Maximum uncompressed size of the state. */
  readonly stateBytesMax: number;
}

const KEY = 'state.json.gz';
/** Kubernetes limits the data of a ConfigMap to 1 MiB. */
const PACKED_BYTES_MAX = 1000 * 1024;

/** Stores the document in a ConfigMap, using its `resourceVersion` for optimistic concurrency. */
export class ConfigMapStore implements DocumentStore {
  readonly title: string;
  recordedMembers: readonly ControlMember[] | undefined;
  readonly #options: ConfigMapStoreOptions;
  readonly #client: KubernetesClient;
  /** The last document read, cached because decompressing it dominates the cost of a read. */
  #last: StoredDocument | null = null;

  constructor(options: ConfigMapStoreOptions) {
    this.#options = options;
    this.title = `ConfigMap ${options.namespace}/${options.name}`;
    this.#client = createKubernetesClient(options.connection, { timeoutMs: options.timeoutMs });
  }

  async get(): Promise<StoredDocument | null> {
    const object = await this.#read();
    this.recordedMembers = readMembers(object);
    const packed = readPacked(object);
    if (packed === null) return null;
    if (packed.version !== this.#last?.version) {
      this.#last = { version: packed.version, dump: this.#unpack(packed.text), text: packed.text };
    }
    return this.#last;
  }

  async initialise(dump: unknown): Promise<void> {
    const found = await this.#read();
    if (readPacked(found) !== null) return;
    try {
      if (found === null) await this.#client.create(KINDS.configMap, this.#buildConfigMap(dump));
      else await this.#apply(dump, found.metadata.resourceVersion);
    } catch (error) {
      // Another broker initialized it first.
      if (error instanceof KubernetesError && error.status === 409) return;
      throw this.#toBrokerError(error);
    }
  }

  async put(version: string, dump: unknown): Promise<void> {
    try {
      await this.#apply(dump, version);
    } catch (error) {
      throw this.#toBrokerError(error);
    }
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #read(): Promise<KubernetesObject | null> {
    const { name, namespace } = this.#options;
    try {
      return await this.#client.get(KINDS.configMap, name, namespace);
    } catch (error) {
      throw this.#toBrokerError(error);
    }
  }

  // Server-side apply leaves the labels and owner references of other managers untouched.
  async #apply(dump: unknown, resourceVersion: string | undefined): Promise<void> {
    const object = this.#buildConfigMap(dump, resourceVersion);
    await this.#client.apply(KINDS.configMap, object, { fieldManager: 'undermoon-broker' });
  }

  #buildConfigMap(dump: unknown, resourceVersion?: string): KubernetesObject {
    const { name, namespace } = this.#options;
    return {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, namespace, ...(resourceVersion === undefined ? {} : { resourceVersion }) },
      binaryData: { [KEY]: pack(dump).toString('base64') },
    };
  }

  #unpack(text: string): unknown {
    try {
      const { stateBytesMax: maxOutputLength } = this.#options;
      const bytes = gunzipSync(Buffer.from(text, 'base64'), { maxOutputLength });
      return JSON.parse(bytes.toString());
    } catch (cause) {
      const reason = getErrorMessage(cause);
      throw new BrokerError('EXTERNAL', `${KEY} in ${this.title} is damaged: ${reason}`, { cause });
    }
  }

  #toBrokerError(error: unknown): unknown {
    if (!(error instanceof KubernetesError)) return error;
    const { status, reason, message } = error;
    if (status === 409) {
      return new BrokerError('RETRY', 'another broker changed the ConfigMap; try again');
    }
    const code = reason === 'Timeout' ? 'EXTERNAL_TIMEOUT' : 'EXTERNAL';
    return new BrokerError(code, message, { cause: error });
  }
}

// The timeline must never be the reason that a change does not fit, so its older half is dropped until it does.
function pack(dump: unknown): Buffer {
  const packed = gzipSync(JSON.stringify(dump));
  if (packed.length <= PACKED_BYTES_MAX || typeof dump !== 'object' || dump === null) return packed;
  const timeline: unknown = 'timeline' in dump ? dump.timeline : null;
  if (!Array.isArray(timeline) || timeline.length === 0) return packed;
  return pack({ ...dump, timeline: timeline.slice(Math.ceil(timeline.length / 2)) });
}

// Anyone who may edit the ConfigMap can damage the annotation, which must not stop the broker.
function readMembers(object: KubernetesObject | null): readonly ControlMember[] | undefined {
  const text = object?.metadata.annotations?.[MEMBERS_ANNOTATION];
  try {
    return text === undefined ? undefined : controlMembersSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

interface Packed {
  readonly version: string;
  readonly text: string;
}

function readPacked(object: KubernetesObject | null): Packed | null {
  const data = object?.['binaryData'];
  if (typeof data !== 'object' || data === null || !(KEY in data)) return null;
  const text = data[KEY];
  const version = object?.metadata.resourceVersion;
  return typeof text === 'string' && version !== undefined ? { version, text } : null;
}
