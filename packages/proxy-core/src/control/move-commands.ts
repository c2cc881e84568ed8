import { Buffer } from 'node:buffer';
import { parseMigrationTask, parseNodeAddress } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { OLD_VERSION } from '../node/migration/legacy/old-protocol.ts';
import { taskEndOf } from '../node/migration/task-end.ts';
import { errorReply, REPLY_OK } from '../protocol/replies.ts';
import type { ControlState } from './control-state.ts';
import { wordAt, wordsFrom, writeError } from './command-words.ts';
import { MOVE_VERSION, SUBCOMMANDS } from '../node/migration/migration-source.ts';
import type { MoveVerb } from '../node/migration/migration-destination.ts';

const VERBS: ReadonlyMap<string, MoveVerb> = new Map([
  ['PRECHECK', 'claim'],
  ['PRESWITCH', 'prepare'],
  ['FINALSWITCH', 'take'],
]);

/** Whether this is a question from the source of a migration, in the form of this version or of 0.6. */
export function isMoveCommand(args: readonly Buffer[]): boolean {
  return verbOf(args) !== undefined && [MOVE_VERSION, OLD_VERSION].includes(wordAt(args, 2) ?? '');
}

/** Answers it: `<version> <task> <attempt or ticket>`. The promise never rejects. */
export async function answerMove(
  { mover }: ControlState,
  args: readonly Buffer[],
): Promise<Buffer> {
  const writer = new RespWriter();
  const verb = verbOf(args);
  const words = wordsFrom(args, 3);
  const task = typeof words === 'number' ? null : parseMigrationTask(words.join(' '));
  if (verb === undefined || typeof words === 'number' || task?.ok !== true) {
    writeError(writer, 'failed to parse migration switch arguments');
    return writer.take();
  }
  if (wordAt(args, 2) === OLD_VERSION) {
    const isAgreed = await mover.old.answer(SUBCOMMANDS[verb], taskEndOf(task.value)?.id ?? '');
    if (isAgreed === null) return errorReply('TASK_NOT_FOUND');
    return isAgreed ? REPLY_OK : errorReply('NOT_READY_FOR_SWITCHING');
  }
  const answer = await mover.answer(verb, task.value, words.at(-1) ?? '');
  // The other proxy may have older or newer metadata.
  if (answer === null) writer.error('NOT_READY_FOR_SWITCHING');
  else writer.simple(answer);
  return writer.take();
}

/** UMCTL FETCH server key…: an event loop needs keys that a source of 0.6 may still have. The promise never rejects. */
export async function answerFetch(
  { mover }: ControlState,
  args: readonly Buffer[],
): Promise<Buffer> {
  const server = parseNodeAddress(wordAt(args, 2) ?? '');
  const keys = args.slice(3).map((key) => Buffer.from(key));
  const haveArrived = server !== null && (await mover.old.fetch(server, keys));
  return haveArrived ? REPLY_OK : errorReply('TRYAGAIN the keys have not come');
}

function verbOf(args: readonly Buffer[]): MoveVerb | undefined {
  return VERBS.get(wordAt(args, 1)?.toUpperCase() ?? '');
}
