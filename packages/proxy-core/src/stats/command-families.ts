import { COMMAND_FLAG, COMMAND_GROUP, COMMAND_GROUPS, hasFlag } from '@undermoon/commands';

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
  hasFlag(id, COMMAND_FLAG.BLOCKING) ? BLOCKING_FAMILY : group,
);

/** Returns an index into `FAMILY_NAMES`. */
export function getCommandFamily(id: number): number {
  return id < 0 ? OTHER_FAMILY : (FAMILIES[id] ?? OTHER_FAMILY);
}
