// The commands with which proxies commit a transaction across shards, as their servers replicate them.
import { formatTransactionKey, type TransactionInfo } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';

/** Arguments separated by spaces, or a list of them. */
export type Command = string | [string, ...string[]];

/** One shard's side of a transaction. Each list of commands ends in database 0. */
export interface Participant {
  readonly prepare: Command[];
  /** @param effects Default: the part. */
  run(...effects: Command[]): Command[];
  /** The step of a home. */
  commit(effects: readonly Command[], writeBacks: Record<string, Command[]>): Command[];
  /** Aborts, or forgets after the commit. */
  readonly remove: Command[];
  readonly refuse: Command[];
}

export function splitCommand(command: Command): [string, ...string[]] {
  if (typeof command !== 'string') return command;
  const [name = '', ...args] = command.split(' ');
  return [name, ...args];
}

function encode(commands: readonly Command[]): string {
  return commands.map((command) => encodeCommand(splitCommand(command)).toString()).join('');
}

/** @param parts The commands of each participant, by its keys, which are separated by spaces. */
export function createTransaction(
  id: string,
  parts: Record<string, Command[]>,
  { home, user = null }: { home?: string; user?: TransactionInfo['user'] } = {},
): Participant[] {
  const getSlot = (keys: string): number => keySlot(keys.split(' ')[0] ?? '');
  return Object.entries(parts).map(([names, part]): Participant => {
    const keys = names.split(' ');
    const info: TransactionInfo = {
      id,
      slot: getSlot(names),
      shards: Object.keys(parts).map(getSlot),
      home: home === undefined ? null : getSlot(home),
      keys,
      slots: keys.map((key) => keySlot(key)),
      database: 0,
      protocol: 2,
      user,
    };
    const key = formatTransactionKey(info);
    const store = (...fields: string[]): Command => [
      'HSET',
      key,
      'info',
      JSON.stringify(info),
      ...fields,
    ];
    return {
      prepare: ['SELECT 15', store('part', encode(part)), 'SELECT 0'],
      run: (...effects) => [
        'MULTI',
        'SELECT 15',
        `HDEL ${key} part`,
        'SELECT 0',
        ...(effects.length > 0 ? effects : part),
        'EXEC',
      ],
      commit(effects, writeBacks) {
        const fields = Object.entries(writeBacks).map(([other, commands]): Command => [
          'HSET',
          key,
          `back:${getSlot(other)}`,
          encode(commands),
        ]);
        return [
          'MULTI',
          `RPUSH ${key} digest`,
          ...effects,
          `DEL ${key}`,
          'SELECT 15',
          store(),
          ...fields,
          'SELECT 0',
          'EXEC',
        ];
      },
      remove: ['SELECT 15', `DEL ${key}`, 'SELECT 0'],
      refuse: ['SELECT 15', `DEL ${key}`, `HSET ${key} refused 1`, 'SELECT 0'],
    };
  });
}
