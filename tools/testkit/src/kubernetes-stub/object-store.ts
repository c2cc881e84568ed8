import { randomUUID } from 'node:crypto';
import { checkBySchema } from './custom-schema.ts';
import {
  type Fields,
  asFields,
  isSame,
  listLeafPaths,
  merge,
  asString,
  valueAt,
  withValue,
} from './fields.ts';

/** An error response of the stub API server. */
export class StubApiError extends Error {
  readonly status: number;
  readonly reason: string;

  constructor(status: number, reason: string, message: string) {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/** Identifies an object. `plural` is the resource name used in URL paths. */
export interface ObjectRef {
  readonly plural: string;
  readonly namespace: string;
  readonly name: string;
}

/** A watch event. */
export interface StubEvent {
  readonly version: number;
  readonly plural: string;
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED';
  readonly object: Fields;
}

/** The body of an update, and whether it targets the status subresource. */
export interface Change {
  readonly fields: Fields;
  readonly isStatus: boolean;
}

/** Number of past events from which a watch can resume. */
const EVENTS_MAX = 5000;
const GRACE_SECONDS = 30;
const STATEFUL_SET_MAY_CHANGE = [
  'replicas',
  'template',
  'updateStrategy',
  'minReadySeconds',
  'persistentVolumeClaimRetentionPolicy',
  'ordinals',
  'revisionHistoryLimit',
];

const toKey = ({ plural, namespace, name }: ObjectRef): string => `${plural}/${namespace}/${name}`;

/** Stores the objects of the stub API server and enforces the Kubernetes update rules. */
export class ObjectStore {
  /** Keyed by resource name, then by object key. */
  readonly #objects = new Map<string, Map<string, Fields>>();
  /** Field paths owned through server-side apply, by object and field manager. */
  readonly #applied = new Map<string, readonly string[][]>();
  readonly #listeners = new Set<(event: StubEvent) => void>();
  readonly #now: () => number;
  readonly #events: StubEvent[] = [];
  #version = 1;

  constructor(now: () => number) {
    this.#now = now;
  }

  get version(): number {
    return this.#version;
  }

  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  listen(listener: (event: StubEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Returns the events after `version`. Throws 410 Gone if that version has expired. */
  since(version: number): readonly StubEvent[] {
    const oldest = this.#events[0]?.version ?? this.#version + 1;
    if (version < oldest - 1 && this.#events.length === EVENTS_MAX) {
      throw new StubApiError(410, 'Expired', 'the version is too old');
    }
    return this.#events.filter((event) => event.version > version);
  }

  get(ref: ObjectRef): Fields | null {
    return this.#objects.get(ref.plural)?.get(toKey(ref)) ?? null;
  }

  /** Lists the objects in `namespace`, or in all namespaces if it is empty. */
  list(plural: string, namespace = ''): readonly Fields[] {
    const start = `${plural}/${namespace}${namespace === '' ? '' : '/'}`;
    const objects = this.#objects.get(plural) ?? new Map<string, Fields>();
    return [...objects].flatMap(([key, object]) => (key.startsWith(start) ? [object] : []));
  }

  create(ref: ObjectRef, given: Fields): Fields {
    const { plural, namespace, name } = ref;
    if (this.get(ref) !== null) {
      throw new StubApiError(409, 'AlreadyExists', `${plural} "${name}" already exists`);
    }
    const metadata = {
      ...asFields(given['metadata']),
      name,
      ...(namespace === '' ? {} : { namespace }),
      uid: randomUUID(),
      creationTimestamp: this.#time(0),
      generation: 1,
    };
    const { status: _, ...rest } = given;
    const status = plural === 'pods' ? { status: { phase: 'Pending' } } : {};
    const object = this.#checked(ref, { ...rest, ...status, metadata }, {});
    return this.#store('ADDED', ref, object);
  }

  /** Replaces an object, or its status. */
  replace(ref: ObjectRef, { fields, isStatus }: Change): Fields {
    const old = this.#existing(ref);
    checkVersion(ref, old, fields);
    const next = isStatus
      ? { ...old, status: fields['status'] }
      : { ...fields, metadata: this.#metadata(old, fields), status: old['status'] };
    return this.#update(ref, old, next);
  }

  /** Merges fields into an object, or into its status. */
  patch(ref: ObjectRef, { fields, isStatus }: Change): Fields {
    const old = this.#existing(ref);
    checkVersion(ref, old, fields);
    const part = isStatus ? { status: fields['status'] } : { ...fields, status: undefined };
    const merged = asFields(merge(old, part));
    return this.#update(ref, old, isStatus ? merged : { ...merged, status: old['status'] });
  }

  /** Server-side apply. Removes the fields that this manager no longer sets, unless another manager owns them. */
  apply(ref: ObjectRef, { fields, isStatus }: Change, manager: string): Fields {
    const old = this.get(ref);
    if (old !== null) checkVersion(ref, old, fields);
    const part: Fields = isStatus
      ? { status: fields['status'] }
      : withValue(fields, ['status'], undefined);
    const owner = `${toKey(ref)} ${manager} ${isStatus ? 'status' : ''}`;
    const named = listLeafPaths(part).filter(([first, second]) => {
      return (
        first !== 'metadata' || !['name', 'namespace', 'resourceVersion'].includes(second ?? '')
      );
    });
    const before = this.#applied.get(owner) ?? [];
    const others = [...this.#applied]
      .filter(([key]) => key.startsWith(`${toKey(ref)} `) && key !== owner)
      .flatMap(([, paths]) => paths);
    const kept = new Set([...named, ...others].map((path) => path.join('\0')));
    this.#applied.set(owner, named);
    if (old === null) {
      if (isStatus) throw new StubApiError(404, 'NotFound', `${ref.name} not found`);
      return this.create(ref, part);
    }
    const left = before
      .filter((path) => !kept.has(path.join('\0')))
      .reduce((object, path) => withValue(object, path, undefined), old);
    return this.#update(ref, old, asFields(merge(left, part)));
  }

  /** Deletes an object, or only marks it for deletion if it has finalizers or a grace period. */
  remove(
    ref: ObjectRef,
    options: { readonly uid?: string; readonly graceSeconds?: number },
  ): Fields {
    const old = this.#existing(ref);
    const metadata = asFields(old['metadata']);
    if (options.uid !== undefined && options.uid !== metadata['uid']) {
      throw new StubApiError(409, 'Conflict', `${ref.name} has another uid`);
    }
    const finalizers = metadata['finalizers'];
    const hasFinalizers = Array.isArray(finalizers) && finalizers.length > 0;
    const requested = valueAt(old, ['spec', 'terminationGracePeriodSeconds']);
    const usual = typeof requested === 'number' ? requested : GRACE_SECONDS;
    const grace = ref.plural === 'pods' ? (options.graceSeconds ?? usual) : 0;
    if (grace === 0 && !hasFinalizers) return this.#drop(ref, old);
    const current = metadata['deletionGracePeriodSeconds'];
    if (typeof current === 'number' && current <= grace) return old;
    const marks = {
      deletionTimestamp: this.#time(grace),
      deletionGracePeriodSeconds: grace,
    };
    return this.#store('MODIFIED', ref, { ...old, metadata: { ...metadata, ...marks } });
  }

  #existing(ref: ObjectRef): Fields {
    const found = this.get(ref);
    if (found !== null) return found;
    throw new StubApiError(404, 'NotFound', `${ref.plural} "${ref.name}" not found`);
  }

  /** Merges metadata, preserving the fields that only the server may set. */
  #metadata(old: Fields, given: Fields): Fields {
    const { uid, creationTimestamp, generation, deletionTimestamp, deletionGracePeriodSeconds } =
      asFields(old['metadata']);
    return {
      ...asFields(given['metadata']),
      uid,
      creationTimestamp,
      generation,
      ...(deletionTimestamp === undefined ? {} : { deletionTimestamp, deletionGracePeriodSeconds }),
    };
  }

  #update(ref: ObjectRef, old: Fields, next: Fields): Fields {
    const checked = this.#checked(ref, next, old);
    const comparable = (object: Fields): Fields =>
      withValue(
        asFields(JSON.parse(JSON.stringify(object))),
        ['metadata', 'resourceVersion'],
        undefined,
      );
    if (isSame(comparable(checked), comparable(old))) return old;
    const metadata = asFields(checked['metadata']);
    const finalizers = metadata['finalizers'];
    const hasFinalizers = Array.isArray(finalizers) && finalizers.length > 0;
    const isOver = metadata['deletionTimestamp'] !== undefined && ref.plural !== 'pods';
    if (isOver && !hasFinalizers) return this.#drop(ref, checked);
    const hasSpecChanged = !isSame(comparable(checked)['spec'], comparable(old)['spec']);
    const generation = Number(metadata['generation']) + (hasSpecChanged ? 1 : 0);
    return this.#store('MODIFIED', ref, { ...checked, metadata: { ...metadata, generation } });
  }

  /** Applies defaults and validates the object for its kind. */
  #checked(ref: ObjectRef, object: Fields, old: Fields): Fields {
    if (ref.plural === 'statefulsets') this.#checkStatefulSet(object, old);
    if (ref.plural === 'services') {
      const given = valueAt(object, ['spec', 'clusterIP']) ?? valueAt(old, ['spec', 'clusterIP']);
      return withValue(object, ['spec', 'clusterIP'], given ?? `10.96.0.${this.#version % 250}`);
    }
    if (ref.plural === 'secrets') return withData(object);
    const schema = this.#findSchema(ref.plural);
    if (schema === null) return object;
    const properties = asFields(schema['properties']);
    const errors: string[] = [];
    let checked = object;
    for (const part of ['spec', 'status']) {
      if (object[part] === undefined && part === 'status') continue;
      const inner = asFields(properties[part]);
      const result = checkBySchema(inner, object[part] ?? {}, old[part], part);
      errors.push(...result.errors);
      checked = { ...checked, [part]: result.value };
    }
    if (errors.length === 0) return checked;
    const message = `${ref.plural} "${ref.name}" is invalid: ${errors.join(', ')}`;
    throw new StubApiError(422, 'Invalid', message);
  }

  #checkStatefulSet(object: Fields, old: Fields): void {
    if (old['spec'] === undefined) return;
    const fixed = (set: Fields): Fields =>
      Object.fromEntries(
        Object.entries(asFields(set['spec'])).filter(
          ([name]) => !STATEFUL_SET_MAY_CHANGE.includes(name),
        ),
      );
    if (isSame(fixed(object), fixed(old))) return;
    const may = STATEFUL_SET_MAY_CHANGE.join(', ');
    throw new StubApiError(422, 'Invalid', `spec: Forbidden: only ${may} may be updated`);
  }

  #findSchema(plural: string): Fields | null {
    const definition = this.list('customresourcedefinitions').find(
      (one) => valueAt(one, ['spec', 'names', 'plural']) === plural,
    );
    const versions = valueAt(definition, ['spec', 'versions']);
    const first: unknown = Array.isArray(versions) ? versions[0] : undefined;
    const schema = valueAt(first, ['schema', 'openAPIV3Schema']);
    return schema === undefined ? null : asFields(schema);
  }

  #drop(ref: ObjectRef, old: Fields): Fields {
    this.#objects.get(ref.plural)?.delete(toKey(ref));
    for (const key of this.#applied.keys()) {
      if (key.startsWith(`${toKey(ref)} `)) this.#applied.delete(key);
    }
    return this.#emit('DELETED', ref, old);
  }

  #store(type: 'ADDED' | 'MODIFIED', ref: ObjectRef, object: Fields): Fields {
    const versioned = this.#emit(type, ref, object);
    const objects = this.#objects.get(ref.plural) ?? new Map<string, Fields>();
    this.#objects.set(ref.plural, objects.set(toKey(ref), versioned));
    return versioned;
  }

  #emit(type: StubEvent['type'], { plural }: ObjectRef, object: Fields): Fields {
    this.#version += 1;
    const version = this.#version;
    const versioned = withValue(object, ['metadata', 'resourceVersion'], `${version}`);
    const event = { version, plural, type, object: versioned };
    this.#events.push(event);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
    // Notify after the change is complete, so that listeners can make changes of their own.
    queueMicrotask(() => {
      for (const listener of this.#listeners) listener(event);
    });
    return versioned;
  }

  #time(inSeconds: number): string {
    const at = new Date(this.#now() + inSeconds * 1000).toISOString();
    return at.replace(/\.\d+/, '');
  }
}

/** Moves a Secret's `stringData` into `data`, encoded as base64. */
function withData({ stringData, data, ...rest }: Fields): Fields {
  const encoded = Object.entries(asFields(stringData)).map(([name, value]) => [
    name,
    Buffer.from(asString(value)).toString('base64'),
  ]);
  return { ...rest, data: { ...asFields(data), ...Object.fromEntries(encoded) } };
}

/** Checks whether an object matches a label selector such as `a=1,b=2`. */
export function hasLabels(object: Fields, selector: string): boolean {
  const labels = asFields(valueAt(object, ['metadata', 'labels']));
  return selector
    .split(',')
    .filter((part) => part !== '')
    .every((part) => {
      const equals = part.indexOf('=');
      return asString(labels[part.slice(0, equals)]) === part.slice(equals + 1);
    });
}

/** Every kind of write is conditional if it names a `resourceVersion`. */
function checkVersion(ref: ObjectRef, old: Fields, fields: Fields): void {
  const expected = valueAt(fields, ['metadata', 'resourceVersion']);
  if (expected === undefined || expected === valueAt(old, ['metadata', 'resourceVersion'])) return;
  const message = `${ref.plural} "${ref.name}": the object has been modified`;
  throw new StubApiError(409, 'Conflict', message);
}
