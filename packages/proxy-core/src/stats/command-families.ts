import {
  COMMAND_FLAG,
  COMMAND_GROUP,
  COMMAND_GROUPS,
  COMMAND_NAMES,
  hasFlag,
} from '@undermoon/commands';

/** The families by which commands are counted: the groups of the Redis command reference, and three more. */
export const FAMILY_NAMES: readonly string[] = [...COMMAND_GROUPS, 'blocking', 'other', 'mixed'];

/** UMCTL and UMFORWARD, which do not come from applications. */
export const INTERNAL_FAMILY: number = FAMILY_NAMES.indexOf('undermoon');
/** Commands that can block, whose latency says nothing about the cluster. */
export const BLOCKING_FAMILY: number = FAMILY_NAMES.indexOf('blocking');
/** Commands that are not in the command table. */
const OTHER_FAMILY = FAMILY_NAMES.indexOf('other');
/** Only for errors: the client had commands of several families in flight. */
export const MIXED_FAMILY: number = FAMILY_NAMES.indexOf('mixed');

const FAMILIES = COMMAND_GROUP.map((group, id) =>
  hasFlag(id, COMMAND_FLAG.BLOCKING) || COMMAND_NAMES[id]?.startsWith('wait')
    ? BLOCKING_FAMILY
    : group,
);

/** Returns an index into `FAMILY_NAMES`. */
export function getCommandFamily(id: number): number {
  return id < 0 ? OTHER_FAMILY : (FAMILIES[id] ?? OTHER_FAMILY);
}

const QUICK_OR_BLOCKING = [COMMAND_FLAG.FAST, COMMAND_FLAG.BLOCKING];

/**
 * 1 for the commands that can keep a server busy. Redis does not flag SET as fast only because it may free a large
 * value.
 */
export const MAY_BE_SLOW: Uint8Array = Uint8Array.from(COMMAND_NAMES, (name, id) =>
  Number(!QUICK_OR_BLOCKING.some((flag) => hasFlag(id, flag)) && !/^p?set(?:ex)?$/.test(name)),
);
