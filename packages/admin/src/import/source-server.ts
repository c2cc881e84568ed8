import { setTimeout as wait } from 'node:timers/promises';
import type { ConnectionOptions } from 'node:tls';

import type { NodeAddress } from '@undermoon/cluster-meta';
import { describeError, TRANSIENT_ERROR } from '@undermoon/migration';
import { textOf, type RespValue } from '@undermoon/resp';
import type { SlotRanges } from '@undermoon/slots';

import { AdminError } from '../errors.ts';
import { NodeProbe, type Credentials } from '../node-probe.ts';

/** A server that has all keys of some slots. */
export interface SourceServer {
  readonly address: NodeAddress;
  readonly credentials: Credentials | null;
  /** Null: it does not speak TLS. */
  readonly tls: ConnectionOptions | null;
  readonly slots: SlotRanges;
}

/** Any reply but an error. */
export type SourceReply = Exclude<RespValue, { readonly type: 'error' }>;

const BUSY_RETRY_MS = 60_000;
/** A server that runs a script sends nothing for five seconds before it starts to reply BUSY. */
const TIMEOUT_RETRY_MS = 7000;
const RETRY_DELAY_MS = 100;

/** The source is busy or did not reply in time. */
class SourceStalledError extends AdminError {
  /** For how long it is worth retrying. */
  readonly retryMs: number;

  constructor(message: string, retryMs: number) {
    super('SOURCE_SLOW', message);
    this.retryMs = retryMs;
  }
}

export const createProbe = ({ address, credentials, tls }: SourceServer): NodeProbe =>
  new NodeProbe(address, credentials, tls);

/**
 * Sends a command to a source.
 * @throws AdminError SOURCE_SLOW for a transient error or no reply, IMPORT for any other error reply
 */
export async function querySource(
  address: NodeAddress,
  probe: NodeProbe,
  ...words: readonly string[]
): Promise<SourceReply> {
  const reply = await probe.askReply(...words);
  if (reply === null) {
    const message = `the source ${address} does not answer`;
    if (probe.failure === null) throw new SourceStalledError(message, TIMEOUT_RETRY_MS);
    throw new AdminError('SOURCE_SLOW', `${message}: ${probe.failure}`);
  }
  if (reply.type !== 'error') return reply;
  if (probe.asksPassword)
    throw new AdminError('IMPORT', `the source ${address} wants another password`);
  const message = describeError(words.join(' '), address, reply.value);
  if (TRANSIENT_ERROR.test(reply.value)) throw new SourceStalledError(message, BUSY_RETRY_MS);
  throw new AdminError('IMPORT', message);
}

/** Repeats an operation that fails because a source runs a slow script or loads its data, for up to a minute. */
export async function retryWhileStalled<T>(operation: () => Promise<T>): Promise<T> {
  const startedAt = performance.now();
  for (;;) {
    try {
      return await operation();
    } catch (error) {
      const retryMs = error instanceof SourceStalledError ? error.retryMs : 0;
      if (performance.now() - startedAt >= retryMs) throw error;
    }
    await wait(RETRY_DELAY_MS);
  }
}

/**
 * Makes sure that a server can be copied.
 * @throws AdminError IMPORT when it cannot, SOURCE_SLOW when it does not answer
 */
export async function check(
  server: SourceServer,
  problemIn: (info: string) => string | null,
): Promise<void> {
  const probe = createProbe(server);
  const info = await querySource(server.address, probe, 'INFO').finally(() => probe.close());
  const problem = problemIn(textOf(info) ?? '');
  if (problem !== null) throw new AdminError('IMPORT', `the source ${server.address} ${problem}`);
}

/** Why a server cannot be copied, whatever it is a part of. */
export const findRoleProblem = (info: string): string | null =>
  /^role:slave/m.test(info) ? 'is a replica: name its master' : null;

/** Why a server cannot be copied as a whole. */
export function findSourceProblem(info: string): string | null {
  const role = findRoleProblem(info);
  if (role !== null) return role;
  const database = /^(db[1-9]\d*):/m.exec(info)?.[1];
  return database === undefined ? null : `has keys in ${database}, and a cluster has only db0`;
}
