import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import type { PartialValue, WriteAction } from '../ordering/recopy-queue.ts';
import { encodeFrame, parseTrimOptions, decodeArgs } from '../ordering/command-rewrites.ts';
import {
  formatEntryId,
  getName,
  parseEntryId,
  readEntry,
  readInfoFields,
  readGroupList,
  readList,
  readPending,
  type Entry,
  type InfoFields,
  type Pending,
} from './stream-replies.ts';
import type { ReplyReader } from '../protocol/reply-reader.ts';

type Claim = Pick<Pending, 'id' | 'group' | 'consumer'>;

/** With more unverified claims than this, the stream is copied again from the start. */
export const UNVERIFIED_CLAIMS_MAX = 200_000;
const CLAIMS_VERIFIED_PER_PART = 2048;
const ID_MAX = (1n << 128n) - 1n;
/** The fields of XINFO STREAM and XINFO GROUPS that a copy in parts restores, or that follow from others. */
const RESTORED_FIELDS: ReadonlySet<string> = new Set([
  'length',
  'radix-tree-keys',
  'radix-tree-nodes',
  'last-generated-id',
  'max-deleted-entry-id',
  'entries-added',
  'recorded-first-entry-id',
  'idmp-duration',
  'idmp-maxsize',
  'groups',
  'first-entry',
  'last-entry',
  'name',
  'consumers',
  'pending',
  'last-delivered-id',
  'entries-read',
  'lag',
]);
/** They count what XADD IDMP has recorded (Redis 8.6). Only DUMP can read those records. */
const IDEMPOTENCE_FIELD = /^[pi]ids-/;

/**
 * Copies a Redis stream in ID order. Below `#next`, the destination has all entries and each group's pending
 * entries. The two are copied together because only an existing entry can be claimed: for a deleted one, a
 * placeholder is added, claimed and deleted.
 *
 * | stage     | a part contains                                  | client writes are       |
 * | --------- | ------------------------------------------------ | ----------------------- |
 * | `groups`  | an empty stream with the groups                  | skipped                 |
 * | `entries` | entries; the last part also sets the counters    | forwarded below `#next` |
 * | `rest`    | the consumers, once all claims have been checked | forwarded               |
 *
 * The effect of MAXLEN on the copied prefix is unknown, so trims are deferred until the next part reveals the first
 * ID. However, the source replicates the same XCLAIM whether it claimed an entry or dropped a trimmed one from the
 * pending list. A claim that follows a deferred trim is therefore verified against the source if its entry turns
 * out to be gone.
 */
export class PartialStream implements PartialValue {
  stage: 'groups' | 'entries' | 'rest' | 'ended' = 'groups';
  /** Number of entries appended after the copied prefix, and the size of those commands. */
  readonly added = { count: 0, bytes: 0 };
  readonly #key: string;
  #next = 0n;
  /** The groups seen in the previous part, which the next part queries. */
  #groups: string[] = [];
  #count = 0;
  /** Claims received since a trim was deferred, or `null` if no trim is deferred. */
  #lateClaims: Claim[] | null = null;
  readonly #unverifiedClaims: Claim[] = [];
  /** Consumers that an unverified claim may have created only on the destination, by group and name. */
  readonly #claimers = new Map<string, Claim>();

  constructor(key: string) {
    this.#key = key;
  }

  classifyWrite(id: number, frame: Buffer): WriteAction {
    if (this.stage === 'groups') return 'skip';
    switch (id) {
      case COMMAND_ID.XADD:
      case COMMAND_ID.XTRIM:
        return this.stage === 'entries' ? this.#defer(id, frame) : 'forward';
      case COMMAND_ID.XCLAIM:
        return this.stage === 'entries' ? this.#classifyClaim(frame) : 'forward';
      case COMMAND_ID.XDEL:
      case COMMAND_ID.XACK:
      case COMMAND_ID.XGROUP_CREATE:
      case COMMAND_ID.XGROUP_SETID:
      case COMMAND_ID.XGROUP_DESTROY:
      case COMMAND_ID.XGROUP_CREATECONSUMER:
      case COMMAND_ID.XGROUP_DELCONSUMER:
        return 'forward';
      case COMMAND_ID.XACKDEL:
      case COMMAND_ID.XDELEX:
        return this.#isReplayableDelete(frame) ? 'forward' : 'recopy';
      default:
        return 'recopy';
    }
  }

  /** Returns the commands that read the next part, with at most `count` entries. */
  buildReads(count: number): string[][] {
    const key = this.#key;
    this.#count = count;
    const always = [
      ['XINFO', 'GROUPS', key],
      ...this.#unverifiedClaims
        .slice(0, CLAIMS_VERIFIED_PER_PART)
        .map(({ id, group }) => [
          'XPENDING',
          key,
          group,
          formatEntryId(id),
          formatEntryId(id),
          '1',
        ]),
    ];
    if (this.stage !== 'entries') {
      return [...always, ...this.#groups.map((group) => ['XINFO', 'CONSUMERS', key, group])];
    }
    const range = [formatEntryId(this.#next), '+'];
    return [
      ...always,
      ['XINFO', 'STREAM', key],
      ['XRANGE', key, ...range, 'COUNT', `${count}`],
      ...this.#groups.flatMap((group) => [
        ['TIME'],
        ['XPENDING', key, group, ...range, `${count}`],
      ]),
    ];
  }

  /**
   * Parses the replies. Returns the commands that write the part, or the reason why copying in parts would lose
   * state.
   */
  write(reply: ReplyReader): Buffer[] | string {
    const groups = readList(reply, readInfoFields);
    const acks = this.#unverifiedClaims
      .splice(0, CLAIMS_VERIFIED_PER_PART)
      .filter(() => readGroupList(reply, () => reply.skip()).length === 0)
      .map(({ id, group }) => encodeFrame(['XACK', this.#key, group, formatEntryId(id)]));
    const writes = this.#advance(reply, groups);
    if (typeof writes === 'string') return writes;
    this.#groups = groups.map(getName);
    return [...acks, ...writes];
  }

  #defer(id: number, frame: Buffer): WriteAction {
    const options = parseTrimOptions(frame);
    // Since Redis 8.2, a trim can depend on or modify pending entries.
    if (options.includes('ACKED') || options.includes('DELREF')) return 'recopy';
    if (options.includes('MAXLEN') || options.includes('MINID')) this.#lateClaims ??= [];
    if (id === COMMAND_ID.XADD) {
      this.added.count += 1;
      this.added.bytes += frame.length;
    }
    return 'skip';
  }

  /**
   * XACKDEL and XDELEX act like XACK and XDEL, with two exceptions. ACKED depends on the groups' positions, which are
   * set last. After a deferred trim, the destination could delete an entry that the source no longer had.
   */
  #isReplayableDelete(frame: Buffer): boolean {
    const args = decodeArgs(frame).slice(2);
    return !args.some((arg) => arg.toUpperCase() === 'ACKED') && this.#lateClaims === null;
  }

  /** The source replicates every delivery and claim as an XCLAIM of a single entry. */
  #classifyClaim(frame: Buffer): WriteAction {
    const [, , group = '', consumer = '', , entry = '', option] = decodeArgs(frame);
    if (option !== 'TIME') return 'recopy';
    const id = parseEntryId(entry);
    if (id >= this.#next) return 'skip';
    const late = this.#lateClaims;
    if (late === null) return 'forward';
    if (late.length + this.#unverifiedClaims.length + this.#claimers.size >= UNVERIFIED_CLAIMS_MAX)
      return 'recopy';
    late.push({ id, group, consumer });
    return 'forward';
  }

  #advance(reply: ReplyReader, groups: readonly InfoFields[]): Buffer[] | string {
    if (this.stage === 'entries') return this.#writeEntries(reply, groups);
    if (this.stage === 'rest') {
      if (this.#unverifiedClaims.length > 0) return [];
      this.stage = 'ended';
      return [...this.#writeConsumers(reply), ...buildGroupPositions(this.#key, groups)];
    }
    this.stage = 'entries';
    return [
      // This is the only way to create a stream without consuming an ID.
      encodeFrame(['XGROUP', 'CREATE', this.#key, '', '0', 'MKSTREAM']),
      encodeFrame(['XGROUP', 'DESTROY', this.#key, '']),
      ...groups.map((group) => encodeFrame(['XGROUP', 'CREATE', this.#key, getName(group), '0'])),
    ];
  }

  #writeEntries(reply: ReplyReader, groups: readonly InfoFields[]): Buffer[] | string {
    const stream = readInfoFields(reply);
    const entries = readList(reply, readEntry);
    const pending = this.#groups.map((group) => readPending(reply, group));
    const unsupported = findUnsupportedState([stream, ...groups], pending.flat());
    if (unsupported !== null) return unsupported;
    const requested = new Set(this.#groups);
    // A group was created after the request was built. Retry, so that the next request includes it.
    if (groups.some((group) => !requested.has(getName(group)) && group.get('pending') !== '0'))
      return [];
    // The data is complete only up to the lowest last ID among the full pages.
    const last = [entries, ...pending]
      .map((page) => page[this.#count - 1]?.id ?? ID_MAX)
      .reduce((least, id) => (id < least ? id : least));
    const firstText = stream.get('first-entry') ?? '';
    const first = firstText === '' ? ID_MAX + 1n : parseEntryId(firstText);
    const isKnown = ({ id }: Entry | Pending): boolean => id <= last;
    const writes = this.#append(entries.filter(isKnown), pending.flat().filter(isKnown), first);
    writes.push(this.#trim(first));
    this.#next = last + 1n;
    if (last < ID_MAX) return writes;
    this.stage = 'rest';
    return [...writes, setCounters(this.#key, stream), ...setConfig(this.#key, stream)];
  }

  #append(entries: readonly Entry[], pending: readonly Pending[], first: bigint): Buffer[] {
    const key = this.#key;
    const gone = new Set(pending.map(({ id }) => id));
    if (gone.size > 0) for (const { id } of entries) gone.delete(id);
    const adds = [
      ...entries.map(({ id, count, fields }) => ({
        id,
        frame: encodeFrame(['XADD', key, formatEntryId(id)], count, fields),
      })),
      ...Array.from(gone, (id) => ({
        id,
        frame: encodeFrame(['XADD', key, formatEntryId(id), '', '']),
      })),
    ];
    const claims = pending.map(({ id, group, consumer, deliveredAt, deliveries }) => {
      const how = ['TIME', `${deliveredAt}`, 'RETRYCOUNT', deliveries, 'FORCE', 'JUSTID'];
      return encodeFrame(['XCLAIM', key, group, consumer, '0', formatEntryId(id), ...how]);
    });
    // The other placeholders are trimmed instead, because XDEL sets max-deleted-entry-id, which cannot be reset.
    const deleted = [...gone].filter((id) => id > first).map(formatEntryId);
    return [
      ...adds.toSorted((a, b) => (a.id < b.id ? -1 : 1)).map(({ frame }) => frame),
      ...claims,
      ...(deleted.length > 0 ? [encodeFrame(['XDEL', key, ...deleted])] : []),
    ];
  }

  #trim(first: bigint): Buffer {
    for (const claim of this.#lateClaims ?? []) {
      if (claim.id >= first) continue;
      this.#unverifiedClaims.push(claim);
      this.#claimers.set(JSON.stringify([claim.group, claim.consumer]), claim);
    }
    this.#lateClaims = null;
    const bound = first > ID_MAX ? ['MAXLEN', '0'] : ['MINID', formatEntryId(first)];
    return encodeFrame(['XTRIM', this.#key, ...bound]);
  }

  #writeConsumers(reply: ReplyReader): Buffer[] {
    const claimers = [...this.#claimers.values()];
    return this.#groups.flatMap((group) => {
      const unverified = reply.isArray ? claimers.filter((claim) => claim.group === group) : [];
      const names = new Set(readGroupList(reply, readInfoFields).map(getName));
      const change = (how: string, name: string): Buffer =>
        encodeFrame(['XGROUP', how, this.#key, group, name]);
      return unverified
        .filter(({ consumer }) => !names.has(consumer))
        .map(({ consumer }) => change('DELCONSUMER', consumer))
        .concat(Array.from(names, (name) => change('CREATECONSUMER', name)));
    });
  }
}

/** Returns the commands that restore each group's position. `entries-read` exists since Redis 7. */
export function buildGroupPositions(key: string, groups: readonly InfoFields[]): Buffer[] {
  return groups.map((group) => {
    const read = group.get('entries-read');
    const counter = read === undefined ? [] : ['ENTRIESREAD', read === '' ? '-1' : read];
    const last = group.get('last-delivered-id') ?? '';
    return encodeFrame(['XGROUP', 'SETID', key, getName(group), last, ...counter]);
  });
}

/** Describes state of a stream that the commands used here cannot restore. Returns null if there is none. */
function findUnsupportedState(
  infos: readonly InfoFields[],
  pending: readonly Pending[],
): string | null {
  for (const [field, value] of infos.flatMap((info) => [...info])) {
    if (RESTORED_FIELDS.has(field)) continue;
    if (!IDEMPOTENCE_FIELD.test(field)) return `XINFO reports the unknown field "${field}"`;
    if (value !== '0') return 'it has idempotent producers (XADD IDMP)';
  }
  // XPENDING shows an entry that XNACK has released (Redis 8.8) without a consumer.
  const hasReleased = pending.some(({ consumer }) => consumer === '');
  return hasReleased ? 'it has pending entries without a consumer (XNACK)' : null;
}

function setConfig(key: string, stream: InfoFields): Buffer[] {
  const duration = stream.get('idmp-duration');
  const maxSize = stream.get('idmp-maxsize');
  if (duration === undefined || maxSize === undefined) return [];
  return [encodeFrame(['XCFGSET', key, 'IDMP-DURATION', duration, 'IDMP-MAXSIZE', maxSize])];
}

function setCounters(key: string, stream: InfoFields): Buffer {
  const added = stream.get('entries-added');
  const deleted = stream.get('max-deleted-entry-id') ?? '';
  const counters = added === undefined ? [] : ['ENTRIESADDED', added, 'MAXDELETEDID', deleted];
  return encodeFrame(['XSETID', key, stream.get('last-generated-id') ?? '', ...counters]);
}
