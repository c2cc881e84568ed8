// Divides commands among their shards. If one does not divide, a home runs it on copies of the other shards' keys,
// together with every command that uses one of those keys.
import { COMMAND_ID, readKeyword } from '@undermoon/commands';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import type { KeyPlacement } from '@undermoon/slots';
import { collectReplies, planSplit } from '../../protocol/split-command.ts';
import type { AtomicCommand as Command } from '../../request/atomic.ts';
import { type LendMode, splitBulks } from './messages.ts';

/** What one shard does. */
export class Share {
  /** Its entry in the plan's `shards`. */
  readonly shard: number;
  /** The first of its slots, which names the participant. */
  slot = -1;
  readonly keys: Set<string> = new Set();
  readonly slots: Set<number> = new Set();
  readonly commands: Buffer[] = [];
  /** Each takes the reply to the command at its index. */
  readonly receivers: ((reply: Buffer) => void)[] = [];
  readonly lent: Map<string, LendMode> = new Map();
  needsMemory = false;
  isWholeShard = false;
  slotCount: number | undefined;
  /** True if its own commands may change a key, and if those of the home may change one that it lends. */
  writes = false;
  getsBack = false;
  /** False if the client's replies do not depend on what its commands return. */
  isAwaited = false;

  constructor(shard: number) {
    this.shard = shard;
  }

  addSlot(slot: number): void {
    if (this.slot < 0) this.slot = slot;
    this.slots.add(slot);
  }
}

export interface Plan {
  /** In the order of their shards. */
  readonly shares: readonly Share[];
  readonly home: Share | null;
  /** True if the home could be another shard. */
  readonly isHomeFree: boolean;
  /** True if whole values may go back from the home. */
  readonly returnsValues: boolean;
}

export interface PlanInput {
  readonly commands: readonly Command[];
  /** Further keys to lock, with their slots. */
  readonly locked: readonly (readonly [key: string, slot: number])[];
  /** The shard of each slot. */
  readonly shards: Int16Array;
  readonly placement: KeyPlacement;
  /** The shard with the largest values, if that is known. */
  readonly largest: number | null;
  readonly onReply: (index: number, reply: Buffer) => void;
}

/** Returns the slot whose shard runs a command that does not divide, unless larger values are elsewhere. */
export function findHomeSlot({ slots, anchor }: Command): number {
  return slots[Math.max(0, anchor)] ?? -1;
}

export function needsHome({ slots, divides }: Command, shards: Int16Array): boolean {
  return !divides && slots.some((slot) => shards[slot] !== shards[requireDefined(slots[0])]);
}

export function planShares({
  commands,
  locked,
  shards,
  placement,
  largest,
  onReply,
}: PlanInput): Plan {
  const shares = new Map<number, Share>();
  const getShare = (shard: number): Share => getOrCreate(shares, shard, () => new Share(shard));
  const addKey = (key: string | undefined, slot: number): void => {
    const share = getShare(requireDefined(shards[slot]));
    share.addSlot(slot);
    if (key !== undefined) share.keys.add(key);
  };
  for (const { keys, slots } of commands) slots.forEach((slot, i) => addKey(keys[i], slot));
  for (const [key, slot] of locked) addKey(key, slot);
  const whole = commands.filter((command) => needsHome(command, shards));
  const anchored = whole.find(({ anchor }) => anchor >= 0);
  const [first = anchored] = anchored === undefined ? whole : [];
  const homeShard =
    first && ((anchored ? null : largest) ?? requireDefined(shards[findHomeSlot(first)]));
  const home = homeShard === undefined ? null : getShare(homeShard);
  const atHome = home === null ? null : findHomeCommands(commands, whole, shards, home.shard);
  let returnsValues = false;
  for (const [index, command] of commands.entries()) {
    const { id, bytes, slots, needsMemory, divides } = command;
    const add = (share: Share, part: Buffer, receive: (reply: Buffer) => void): void => {
      share.commands.push(part);
      share.receivers.push(receive);
      share.needsMemory ||= needsMemory;
      share.isWholeShard ||= command.usesAnyKey;
      // Commands that disagree were described by different tables, and no shard has 0 slots.
      const { slotCount = share.slotCount } = command;
      share.slotCount = (share.slotCount ?? slotCount) === slotCount ? slotCount : 0;
      share.writes ||= !command.isRead;
      // An MSET that does not divide lacks its last value, and fails.
      share.isAwaited ||= id !== COMMAND_ID.MSET || !divides;
    };
    const receive = (reply: Buffer): void => onReply(index, reply);
    const shard = shards[slots[0] ?? -1];
    if (home !== null && atHome?.has(command) === true) {
      add(home, bytes, receive);
      returnsValues = lendKeys(command, shards, home, getShare) || returnsValues;
    } else if (slots.every((slot) => shards[slot] === shard)) {
      // A command without keys runs with the transaction's first key.
      add(
        shard === undefined ? requireDefined(shares.values().next().value) : getShare(shard),
        bytes,
        receive,
      );
    } else {
      const split = requireDefined(
        planSplit(bytes, { slots: shards, placement, isSingleSlot: () => false }) ?? undefined,
      );
      const collect = collectReplies(split, receive);
      split.parts.forEach((part, i) =>
        add(getShare(part.target), part.command, (reply) => collect(i, reply)),
      );
    }
  }
  const ordered = [...shares.values()].toSorted((a, b) => a.shard - b.shard);
  return { shares: ordered, home, isHomeFree: anchored === undefined, returnsValues };
}

function findHomeCommands(
  commands: readonly Command[],
  whole: readonly Command[],
  shards: Int16Array,
  home: number,
): ReadonlySet<Command> {
  const users = new Map<string, Command[]>();
  for (const command of commands)
    for (const key of command.keys) getOrCreate(users, key, () => []).push(command);
  const found = new Set(whole);
  // The loop also visits the commands that it adds.
  for (const { keys, slots } of found) {
    for (const [i, key] of keys.entries()) {
      if (shards[requireDefined(slots[i])] === home) continue;
      for (const user of users.get(key) ?? []) found.add(user);
      users.delete(key);
    }
  }
  return found;
}

/** Records which keys a command at home borrows. Returns `true` if it may change the value of one. */
function lendKeys(
  command: Command,
  shards: Int16Array,
  home: Share,
  getShare: (shard: number) => Share,
): boolean {
  const { id, keys, slots, isRead, anchor, writesAnchorOnly, needsMemory } = command;
  let returnsValues = false;
  for (const [i, key] of keys.entries()) {
    const lender = getShare(requireDefined(shards[requireDefined(slots[i])]));
    if (lender === home) continue;
    const mode = findLendMode(command, i);
    const merged = (lender.lent.get(key) ?? mode) === mode ? mode : 'value';
    const mayGrow = !isRead && (!writesAnchorOnly || i === anchor);
    lender.lent.set(key, merged);
    lender.getsBack ||= mayGrow || id === COMMAND_ID.RENAME || id === COMMAND_ID.RENAMENX;
    lender.needsMemory ||= mayGrow && needsMemory;
    returnsValues ||= mayGrow && merged === 'value';
  }
  return returnsValues;
}

/** Returns the mode in which the commands need each of their keys, if another shard runs them. */
export function listLendModes(commands: readonly Command[]): Map<string, LendMode> {
  const modes = new Map<string, LendMode>();
  for (const command of commands) {
    for (const [i, key] of command.keys.entries()) {
      const mode = findLendMode(command, i);
      modes.set(key, (modes.get(key) ?? mode) === mode ? mode : 'value');
    }
  }
  return modes;
}

/** A move only adds an element to its second key, and does not need the others. */
function findLendMode({ id, bytes, anchor, expectsAnchorOnly }: Command, index: number): LendMode {
  if (expectsAnchorOnly === true && index !== anchor) return 'absent';
  if (index !== 1) return 'value';
  if (id === COMMAND_ID.SMOVE) return 'SADD';
  if (id === COMMAND_ID.RPOPLPUSH || id === COMMAND_ID.BRPOPLPUSH) return 'LPUSH';
  if (id !== COMMAND_ID.LMOVE && id !== COMMAND_ID.BLMOVE) return 'value';
  return readKeyword(splitBulks(bytes)[4]) === 'LEFT' ? 'LPUSH' : 'RPUSH';
}
