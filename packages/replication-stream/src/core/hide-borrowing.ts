// A shard of an undermoon cluster runs some commands on temporary copies of other shards' keys. Its replication stream has
// those copies, but they are no changes of data: the feed of the key's own shard reports what has become of it.
//
// The shard names each copy in a list, with `RPUSH undermoon:txn:… key digest`, in the same transaction.
import type { Buffer } from 'node:buffer';
import type { WriteChange, WriteCommand } from './change.ts';

const SCRATCH_PREFIX = 'undermoon:txn:';
/** The number of arguments per key, for the commands that write any number of keys. */
const KEY_STEPS: Readonly<Record<string, number>> = { DEL: 1, UNLINK: 1, MSET: 2, MSETNX: 2 };
/** The commands whose second argument is the key that they write. */
const WRITES_SECOND = /^(?:BITOP|COPY|XGROUP)$/;
const MOVES = /^(?:RENAME|RENAMENX|LMOVE|RPOPLPUSH|SMOVE)$/;

function isScratch(key: Buffer | undefined): boolean {
  return key?.toString('latin1', 0, SCRATCH_PREFIX.length) === SCRATCH_PREFIX;
}

/** Returns the half of a move that takes something from its source. */
function toRemoval({ database, name, args }: WriteCommand): WriteCommand {
  const source = args.slice(0, 1);
  if (name === 'SMOVE') return { database, name: 'SREM', args: [...source, ...args.slice(2)] };
  if (name.startsWith('RENAME')) return { database, name: 'DEL', args: source };
  const isLeft = name === 'LMOVE' && /^l/i.test(String(args[2]));
  return { database, name: isLeft ? 'LPOP' : 'RPOP', args: source };
}

function keepOwn(
  command: WriteCommand,
  isOwn: (key: Buffer | undefined) => boolean,
): WriteCommand[] {
  const { name, args } = command;
  const step = KEY_STEPS[name];
  if (step !== undefined) {
    const own = args.filter((_, i) => isOwn(args[i - (i % step)]));
    return own.length === 0 ? [] : [{ ...command, args: own }];
  }
  if (MOVES.test(name) && !isOwn(args[1])) return isOwn(args[0]) ? [toRemoval(command)] : [];
  // A key that was set aside for a copy gets its name back.
  if (MOVES.test(name)) return isScratch(args[0]) ? [] : [command];
  const storeAt = /^(?:SORT|GEORADIUS)/.test(name)
    ? args.findLastIndex((arg) => /^STORE(?:DIST)?$/i.test(arg.toString('latin1', 0, 10))) + 1
    : 0;
  return isOwn(args[WRITES_SECOND.test(name) ? 1 : storeAt]) ? [command] : [];
}

/** Removes the copies from the commands of one transaction. */
export function hideBorrowing(
  commands: readonly WriteCommand[],
): Pick<WriteChange, 'commands' | 'inputs'> {
  const isOnScratch = ({ database, args }: WriteCommand): boolean =>
    database === 0 && isScratch(args[0]);
  if (!commands.some(isOnScratch)) return { commands };
  const isNaming = (command: WriteCommand): boolean =>
    isOnScratch(command) && command.name === 'RPUSH';
  const names = commands.filter(isNaming).map(({ args }) => args[1]?.toString('latin1'));
  const copies = new Set(names);
  const isOwn = (key: Buffer | undefined): boolean =>
    !isScratch(key) && !copies.has(key?.toString('latin1') ?? SCRATCH_PREFIX);
  const inputs = commands
    .slice(0, commands.findLastIndex(isNaming) + 1)
    .flatMap(({ name, args: [key, , dump] }) =>
      name === 'RESTORE' && key && dump && !isOwn(key) ? { key, dump } : [],
    );
  return {
    commands: commands.flatMap((command) =>
      command.database === 0 ? keepOwn(command, isOwn) : command,
    ),
    ...(inputs.length > 0 && { inputs }),
  };
}
