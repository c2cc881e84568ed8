import type { ConnectionOptions } from 'node:tls';

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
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

export const createProbe = ({ address, credentials, tls }: SourceServer): NodeProbe =>
  new NodeProbe(address, credentials, tls);

/**
 * The reply of a source, errors included. Silence must not be taken for one.
 * @throws AdminError SOURCE_SLOW when there is none in time
 */
export async function querySource(
  address: NodeAddress,
  probe: NodeProbe,
  ...words: readonly string[]
): Promise<RespValue> {
  const reply = await probe.askReply(...words);
  if (reply === null) throw silence(address, probe);
  return reply;
}

function silence(address: NodeAddress, { failure }: NodeProbe): AdminError {
  const reason = failure === null ? '' : `: ${failure}`;
  return new AdminError('SOURCE_SLOW', `the source ${address} does not answer${reason}`);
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
  const info = await probe.ask('INFO');
  probe.close();
  const name = `the source ${server.address}`;
  if (info === null && !probe.asksPassword) throw silence(server.address, probe);
  const problem = info === null ? 'wants another password' : problemIn(info);
  if (problem !== null) throw new AdminError('IMPORT', `${name} ${problem}`);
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
