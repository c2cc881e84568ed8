import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import type { PartialValue, Verdict } from './recopy-queue.ts';
import { frameOf, trimOptionsOf, wordsOf } from './restated-writes.ts';
import {
  entryIdText,
  nameIn,
  parseEntryId,
  readEntry,
  readFacts,
  readGroupList,
  readList,
  readPending,
  type Entry,
  type Facts,
  type Pending,
} from './stream-replies.ts';
import type { Replies } from './whole-replies.ts';

type Claim = Pick<Pending, 'id' | 'group' | 'consumer'>;

/** With more claims in doubt the copy of the stream begins again. */
export const DOUBTS_MAX = 200_000;
const DOUBTS_ASKED_MAX = 2048;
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
 * Copies a value of the type stream in the order of its ids. Below `#next` the destination has the entries, and those
 * that are pending in each group. Both go together, since only an entry that exists can be made pending: for one that
 * was deleted a stand-in is added at its place, claimed, and deleted.
 *
 * | stage     | a piece brings                               | writes of clients                           |
 * | --------- | -------------------------------------------- | ------------------------------------------- |
 * | `groups`  | an empty stream with the groups              | are left out                                |
 * | `entries` | entries; with the last of them, the counters | are passed on as far as they are below `#next` |
 * | `rest`    | the consumers, once no claim is in doubt     | are passed on                               |
 *
 * What MAXLEN takes from the copied part cannot be told, so trims wait for the next piece, which knows the first id.
 * But the source passes on the same XCLAIM whether it has claimed an entry, or found it trimmed and struck it from the
 * pending ones. So a claim behind a waiting trim is in doubt if its entry turns out to be gone, and the source is asked.
 */
export class PartialStream implements PartialValue {
  stage: 'groups' | 'entries' | 'rest' | 'ended' = 'groups';
  /** How many entries were added behind the copied part, and the bytes of these commands. */
  readonly added = { count: 0, bytes: 0 };
  readonly #key: string;
  #next = 0n;
  /** The groups at the last piece, about which the next one asks. */
  #groups: string[] = [];
  #count = 0;
  /** The claims since a trim began to wait; null: none waits. */
  #lateClaims: Claim[] | null = null;
  readonly #doubts: Claim[] = [];
  /** By group and name, the consumers that a claim in doubt may have made at the destination alone. */
  readonly #claimers = new Map<string, Claim>();

  constructor(key: string) {
    this.#key = key;
  }

  judge(id: number, frame: Buffer): Verdict {
    if (this.stage === 'groups') return 'skip';
    switch (id) {
      case COMMAND_ID.XADD:
      case COMMAND_ID.XTRIM:
        return this.stage === 'entries' ? this.#putOff(id, frame) : 'forward';
      case COMMAND_ID.XCLAIM:
        return this.stage === 'entries' ? this.#judgeClaim(frame) : 'forward';
      case COMMAND_ID.XDEL:
      case COMMAND_ID.XACK:
      case COMMAND_ID.XGROUP_CREATE:
      case COMMAND_ID.XGROUP_SETID:
      case COMMAND_ID.XGROUP_DESTROY:
      case COMMAND_ID.XGROUP_CREATECONSUMER:
      case COMMAND_ID.XGROUP_DELCONSUMER:
        return 'forward';
      default:
        return 'unclear';
    }
  }

  /** The commands that read the next piece, with so many entries at most. */
  questions(count: number): string[][] {
    const key = this.#key;
    this.#count = count;
    const always = [
      ['XINFO', 'GROUPS', key],
      ...this.#doubts
        .slice(0, DOUBTS_ASKED_MAX)
        .map(({ id, group }) => ['XPENDING', key, group, entryIdText(id), entryIdText(id), '1']),
    ];
    if (this.stage !== 'entries') {
      return [...always, ...this.#groups.map((group) => ['XINFO', 'CONSUMERS', key, group])];
    }
    const range = [entryIdText(this.#next), '+'];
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

  /** Reads the replies. Returns the commands that write the piece, or the reason why parts would lose state. */
  write(reply: Replies): Buffer[] | string {
    const groups = readList(reply, readFacts);
    const struck = this.#doubts
      .splice(0, DOUBTS_ASKED_MAX)
      .filter(() => readGroupList(reply, () => reply.skip()).length === 0)
      .map(({ id, group }) => frameOf(['XACK', this.#key, group, entryIdText(id)]));
    const writes = this.#advance(reply, groups);
    if (typeof writes === 'string') return writes;
    this.#groups = groups.map(nameIn);
    return [...struck, ...writes];
  }

  #putOff(id: number, frame: Buffer): Verdict {
    const options = trimOptionsOf(frame);
    // From Redis 8.2 on a trim can depend on pending entries, or change them.
    if (options.includes('ACKED') || options.includes('DELREF')) return 'unclear';
    if (options.includes('MAXLEN') || options.includes('MINID')) this.#lateClaims ??= [];
    if (id === COMMAND_ID.XADD) {
      this.added.count += 1;
      this.added.bytes += frame.length;
    }
    return 'skip';
  }

  /** The source passes on every delivery and every claim as an XCLAIM of one entry. */
  #judgeClaim(frame: Buffer): Verdict {
    const [, , group = '', consumer = '', , entry = '', option] = wordsOf(frame);
    if (option !== 'TIME') return 'unclear';
    const id = parseEntryId(entry);
    if (id >= this.#next) return 'skip';
    const late = this.#lateClaims;
    if (late === null) return 'forward';
    if (late.length + this.#doubts.length + this.#claimers.size >= DOUBTS_MAX) return 'unclear';
    late.push({ id, group, consumer });
    return 'forward';
  }

  #advance(reply: Replies, groups: readonly Facts[]): Buffer[] | string {
    if (this.stage === 'entries') return this.#entries(reply, groups);
    if (this.stage === 'rest') {
      if (this.#doubts.length > 0) return [];
      this.stage = 'ended';
      return [...this.#consumers(reply), ...placeGroups(this.#key, groups)];
    }
    this.stage = 'entries';
    return [
      // Nothing else makes a stream without using up an id.
      frameOf(['XGROUP', 'CREATE', this.#key, '', '0', 'MKSTREAM']),
      frameOf(['XGROUP', 'DESTROY', this.#key, '']),
      ...groups.map((group) => frameOf(['XGROUP', 'CREATE', this.#key, nameIn(group), '0'])),
    ];
  }

  #entries(reply: Replies, groups: readonly Facts[]): Buffer[] | string {
    const stream = readFacts(reply);
    const entries = readList(reply, readEntry);
    const pending = this.#groups.map((group) => readPending(reply, group));
    const unsupported = findUnsupportedState([stream, ...groups], pending.flat());
    if (unsupported !== null) return unsupported;
    const asked = new Set(this.#groups);
    // A group was made after the question. The next one asks about it, too.
    if (groups.some((group) => !asked.has(nameIn(group)) && group.get('pending') !== '0'))
      return [];
    // Everything is known up to where the first of the full pages ends.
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
        frame: frameOf(['XADD', key, entryIdText(id)], count, fields),
      })),
      ...Array.from(gone, (id) => ({ id, frame: frameOf(['XADD', key, entryIdText(id), '', '']) })),
    ];
    const claims = pending.map(({ id, group, consumer, deliveredAt, deliveries }) => {
      const how = ['TIME', `${deliveredAt}`, 'RETRYCOUNT', deliveries, 'FORCE', 'JUSTID'];
      return frameOf(['XCLAIM', key, group, consumer, '0', entryIdText(id), ...how]);
    });
    // The other stand-ins are trimmed: XDEL leaves a greatest deleted id, which nothing sets back to none.
    const deleted = [...gone].filter((id) => id > first).map(entryIdText);
    return [
      ...adds.toSorted((a, b) => (a.id < b.id ? -1 : 1)).map(({ frame }) => frame),
      ...claims,
      ...(deleted.length > 0 ? [frameOf(['XDEL', key, ...deleted])] : []),
    ];
  }

  #trim(first: bigint): Buffer {
    for (const claim of this.#lateClaims ?? []) {
      if (claim.id >= first) continue;
      this.#doubts.push(claim);
      this.#claimers.set(JSON.stringify([claim.group, claim.consumer]), claim);
    }
    this.#lateClaims = null;
    const bound = first > ID_MAX ? ['MAXLEN', '0'] : ['MINID', entryIdText(first)];
    return frameOf(['XTRIM', this.#key, ...bound]);
  }

  #consumers(reply: Replies): Buffer[] {
    const claimers = [...this.#claimers.values()];
    return this.#groups.flatMap((group) => {
      const doubted = reply.isList ? claimers.filter((claim) => claim.group === group) : [];
      const names = new Set(readGroupList(reply, readFacts).map(nameIn));
      const change = (how: string, name: string): Buffer =>
        frameOf(['XGROUP', how, this.#key, group, name]);
      return doubted
        .filter(({ consumer }) => !names.has(consumer))
        .map(({ consumer }) => change('DELCONSUMER', consumer))
        .concat(Array.from(names, (name) => change('CREATECONSUMER', name)));
    });
  }
}

/** The commands that say how far each group has read. Before Redis 7 that was not counted. */
export function placeGroups(key: string, groups: readonly Facts[]): Buffer[] {
  return groups.map((group) => {
    const read = group.get('entries-read');
    const counter = read === undefined ? [] : ['ENTRIESREAD', read === '' ? '-1' : read];
    const last = group.get('last-delivered-id') ?? '';
    return frameOf(['XGROUP', 'SETID', key, nameIn(group), last, ...counter]);
  });
}

/** Describes state of a stream that the commands used here cannot restore. Returns null if there is none. */
function findUnsupportedState(infos: readonly Facts[], pending: readonly Pending[]): string | null {
  for (const [field, value] of infos.flatMap((info) => [...info])) {
    if (RESTORED_FIELDS.has(field)) continue;
    if (!IDEMPOTENCE_FIELD.test(field)) return `XINFO reports the unknown field "${field}"`;
    if (value !== '0') return 'it has idempotent producers (XADD IDMP)';
  }
  // XPENDING shows an entry that XNACK has released (Redis 8.8) without a consumer.
  const hasReleased = pending.some(({ consumer }) => consumer === '');
  return hasReleased ? 'it has pending entries without a consumer (XNACK)' : null;
}

function setConfig(key: string, stream: Facts): Buffer[] {
  const duration = stream.get('idmp-duration');
  const maxSize = stream.get('idmp-maxsize');
  if (duration === undefined || maxSize === undefined) return [];
  return [frameOf(['XCFGSET', key, 'IDMP-DURATION', duration, 'IDMP-MAXSIZE', maxSize])];
}

function setCounters(key: string, stream: Facts): Buffer {
  const added = stream.get('entries-added');
  const deleted = stream.get('max-deleted-entry-id') ?? '';
  const counters = added === undefined ? [] : ['ENTRIESADDED', added, 'MAXDELETEDID', deleted];
  return frameOf(['XSETID', key, stream.get('last-generated-id') ?? '', ...counters]);
}
