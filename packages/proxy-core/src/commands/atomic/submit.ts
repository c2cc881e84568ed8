// Hands a client's command or transaction to the commit protocol, and turns the result into its reply.
import { COMMAND_ID, isScript, SLOT_NONE } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { NO_SCRIPT } from '../../forwarding/prepare-scripts.ts';
import { errorReply, execAbortReply, REPLY_OK, REPLY_RESHARDED } from '../../protocol/replies.ts';
import type { AtomicCommand, Inputs, OperationResult } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import { failClient } from '../../request/fail-client.ts';
import { OperationOrder } from '../../session/operation-order.ts';
import { SLOW_PATH } from '../../session/session.ts';
import { fetchReplies } from '../fan-out/fan-out-call.ts';
import { flushTransactionMessages } from '../../peers/message-order.ts';
import { splitBulks } from './messages.ts';
import type { Operation } from './operation.ts';
import { REPLY_AFTER_FAILURE } from '../../forwarding/write-kinds.ts';
import { isOutageError } from '../../stats/error-classes.ts';

const RESHARDED_RETRY_MS = 20;
const REPLY_NO_SCRIPT = errorReply(NO_SCRIPT);

export interface Submission extends Partial<
  Pick<
    Operation,
    'isTransaction' | 'hasScripts' | 'user' | 'watched' | 'startMs' | 'rerun' | 'snapshotFailure'
  >
> {
  readonly commands: readonly AtomicCommand[];
  /** For commands that depend on the routing table. If that was out of date, they are replaced and tried again. */
  readonly describeAgain?: () => readonly AtomicCommand[];
  /** Builds the client's reply. */
  readonly toReply: (result: OperationResult) => Buffer | Promise<Buffer>;
}

/** Reserves the place of the reply, and runs the commands in their order among the client's others. */
export function submit(client: Client, submission: Submission): void {
  const { session, context } = client;
  const order = (session.operations ??= new OperationOrder());
  const { writeOrder } = session;
  const { commands, isTransaction = false } = submission;
  const { followsWrite, followsFailure, failureCount } = writeOrder;
  const kind = writeOrder.beginOperation();
  const reserved = client.reserveReply();
  const fill = (reply: Buffer): void => {
    writeOrder.endOperation(kind, isOutageError(reply, 0, reply.length));
    if (order.finish(commands)) session.slowPath &= ~SLOW_PATH.OPERATIONS;
    reserved.fill(reply);
  };
  // A write must not run without the one that it has waited for.
  const findObstacle = (): Buffer | null => {
    if (!followsFailure && !(followsWrite && writeOrder.failureCount > failureCount)) return null;
    return isTransaction ? execAbortReply(REPLY_AFTER_FAILURE) : REPLY_AFTER_FAILURE;
  };
  const finish = (result: OperationResult): void => {
    const reply = submission.toReply(result);
    if (Buffer.isBuffer(reply)) fill(reply);
    else reply.then(fill, (error: unknown) => failClient(client, error));
  };
  const operation = createOperation(
    client,
    submission,
    retryAfterResharding(client, submission, finish),
    findObstacle,
  );
  session.slowPath |= SLOW_PATH.OPERATIONS;
  const tracked = client.tracking === null ? null : trackReads(client, commands);
  const wasGated = order.isGated;
  order.add(commands, () => {
    writeOrder.forgetSent();
    if (tracked === null) context.atomic.run(operation);
    else void tracked.then(() => context.atomic.run(operation));
  });
  order.update(client.pendingReplies);
  if (order.isGated && !wasGated) context.loop.flushAtTurnEnd(order);
  if ((tracked ?? submission.describeAgain ?? submission.rerun ?? null) !== null)
    client.holdInput();
  // The keys that a script does not declare cannot be tracked, so the client must not keep what it has read.
  const isUntracked = ({ id, usesAnyKey }: AtomicCommand): boolean =>
    usesAnyKey && id >= 0 && isScript(id);
  if (client.tracking?.options.isBroadcast === false && commands.some(isUntracked))
    client.tracking.onGap(null);
}

/** Wraps `finish`, so that an operation with `describeAgain` is repeated until the routing table has caught up. */
function retryAfterResharding(
  client: Client,
  submission: Submission,
  finish: Operation['finish'],
): Operation['finish'] {
  const { describeAgain, watched = null } = submission;
  if (describeAgain === undefined) return finish;
  const { loop, clock, timeouts, atomic } = client.context;
  const startMs = loop.runningMs;
  const onResult = (result: OperationResult): void => {
    if (!Buffer.isBuffer(result) || !result.includes(REPLY_RESHARDED.subarray(1)))
      return finish(result);
    // The watch may have been used up.
    if (watched !== null) return finish(null);
    const isOver = loop.runningMs - startMs >= timeouts.deadlines.commandWaitMs;
    if (isOver || client.isClosed || client.context.stopped.aborted) return finish(result);
    clock.after(RESHARDED_RETRY_MS, () =>
      atomic.run(
        createOperation(client, { ...submission, commands: describeAgain(), startMs }, onResult),
      ),
    );
  };
  return onResult;
}

/**
 * Runs commands at one instant, for a caller that keeps the client's other commands waiting. If they fail as a whole,
 * the error is the only reply.
 */
export async function runAtomically(
  client: Client,
  commands: readonly AtomicCommand[],
  earlier?: Pick<Operation, 'startMs' | 'snapshotFailure'>,
): Promise<readonly Buffer[]> {
  if (client.tracking !== null) await trackReads(client, commands);
  const result = await new Promise<OperationResult>((resolve) =>
    client.context.atomic.run(createOperation(client, { commands, ...earlier }, resolve)),
  );
  return result === null || Buffer.isBuffer(result) ? [getOnlyReply(result)] : result;
}

/** Like `runAtomically`, for a script that has missed keys on its own shard. */
export async function runAgain(
  client: Client,
  script: Pick<Operation, 'commands' | 'user' | 'rerun'>,
): Promise<Buffer> {
  if (client.tracking?.options.isBroadcast === false) client.tracking.onGap(null);
  const result = await new Promise<OperationResult>((resolve) =>
    client.context.atomic.run(createOperation(client, { ...script, hasScripts: true }, resolve)),
  );
  return getOnlyReply(result);
}

/** Like `runAtomically`, for commands in `database` that depend on reads. */
export function runWithInputs(
  client: Client,
  database: number,
  commands: readonly AtomicCommand[],
  inputs: Inputs,
): Promise<OperationResult> {
  return new Promise((resolve) =>
    client.context.atomic.run({
      ...createOperation(client, { commands }, resolve),
      database,
      inputs,
    }),
  );
}

export function getOnlyReply(result: OperationResult): Buffer {
  return Buffer.isBuffer(result) ? result : (result?.[0] ?? REPLY_OK);
}

/** The shards' replies do not come from a tracking client's connections, so it reads the keys there first. */
function trackReads(client: Client, commands: readonly AtomicCommand[]): Promise<unknown> {
  const { groups, table } = client.context.splitBy ?? client.context;
  const parts = commands
    // Any script may read its keys.
    .filter(({ id, isRead }) => isRead || (id >= 0 && isScript(id)))
    .flatMap(({ keys, slots }) =>
      keys.map((key, i) => ({
        target: table.slots[requireDefined(slots[i])] ?? -1,
        slot: slots[i],
        command: encodeCommand(['EXISTS', Buffer.from(key, 'latin1')]),
      })),
    );
  client.tracking?.hold();
  const connections = parts.map(({ target, slot = SLOT_NONE }) =>
    groups[target] ? client.getBackend(groups[target], slot) : null,
  );
  return fetchReplies(client, parts, connections);
}

/** Returns the reply of a command that no shard gets, or `undefined` for the others. */
function findOwnReply({ id }: AtomicCommand): Buffer | 'publish' | undefined {
  if (id === COMMAND_ID.PUBLISH) return 'publish';
  if (id === COMMAND_ID.CLIENT_CACHING) return REPLY_OK;
  // `describeCommand` has replaced every digest that is known.
  return id === COMMAND_ID.EVALSHA || id === COMMAND_ID.EVALSHA_RO ? REPLY_NO_SCRIPT : undefined;
}

function createOperation(
  client: Client,
  given: Omit<Submission, 'toReply'>,
  finish: Operation['finish'],
  findObstacle: Operation['findObstacle'] = () => null,
): Operation {
  const { database, protocol } = client.session;
  const {
    commands: all,
    isTransaction = false,
    hasScripts = false,
    user = null,
    watched = null,
    startMs = client.context.loop.runningMs,
    rerun = null,
    snapshotFailure = null,
  } = given;
  const commands = all.filter((command) => findOwnReply(command) === undefined);
  const complete = (result: OperationResult): void => {
    if (result === null || Buffer.isBuffer(result)) finish(result);
    else void addOwnReplies(client, all, result).then(finish);
  };
  const isRead = commands.every((command) => command.isRead);
  return {
    client,
    findObstacle,
    commands,
    database,
    protocol,
    isTransaction,
    isRead,
    hasScripts,
    user,
    watched,
    startMs,
    inputs: null,
    snapshotFailure,
    rerun,
    finish: commands.length === all.length ? finish : complete,
  };
}

/** Messages are published after the commit, and by the client's own proxy, which keeps them in their order. */
async function addOwnReplies(
  client: Client,
  commands: readonly AtomicCommand[],
  replies: readonly Buffer[],
): Promise<Buffer[]> {
  if (commands.some(({ id }) => id === COMMAND_ID.PUBLISH)) await flushTransactionMessages(client);
  const { groups, pubsub } = client.context;
  const parts = commands
    .filter(({ id }) => id === COMMAND_ID.PUBLISH)
    .map(({ bytes }) => {
      const publisher = pubsub.findPublisher(requireDefined(splitBulks(bytes)[1]));
      return { target: publisher ? groups.indexOf(publisher) : -1, command: bytes };
    });
  const counts = parts.length === 0 ? [] : await fetchReplies(client, parts);
  let [published, replied] = [0, 0];
  return commands.map((command) => {
    const own = findOwnReply(command);
    return own === 'publish'
      ? requireDefined(counts[published++])
      : (own ?? requireDefined(replies[replied++]));
  });
}
