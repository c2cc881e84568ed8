// Chooses the error that a client gets when its command could not be sent, or its reply was lost. The text tells the
// client whether the command may have run. See `protocol/failure-replies.ts`.

import { errorReply, REPLY_NOT_PERMITTED } from '../protocol/replies.ts';
import type { BackendConnection } from './backend-connection.ts';
import { MAX_CLIENTS_ERROR } from './backend-handshake.ts';
import type { BackendLoss } from './lost-replies.ts';
import {
  noReplicaReply,
  NOT_BOUND,
  serverFullReply,
  unknownOutcomeReply,
  unreachableReply,
} from '../protocol/failure-replies.ts';
import { removeTag } from '../routing/address-tag.ts';

/** Builds the error for a client whose command will get no reply from the backend. */
export function lossReply(source: BackendConnection, loss: BackendLoss): Buffer {
  const { gate, kind, isDedicated } = source.options;
  const address = removeTag(source.options.address);
  // `rejection` is the error of the last connection attempt. The advice to raise `maxclients` applies to a Redis
  // server, not to another proxy.
  const isServerFull = !kind.isProxy && source.rejection.startsWith(MAX_CLIENTS_ERROR);
  // This error says that the command did not run. On a shared connection that is certain only for 'unreachable',
  // because other commands may have been sent on an earlier socket.
  if (isServerFull && (isDedicated || loss === 'unreachable')) return serverFullReply(address);
  if (loss !== 'unreachable') return unknownOutcomeReply(address, loss);
  // The command was never sent, so give the most specific cause. First: its database or user could not be selected.
  if (source.rejection.startsWith(NOT_BOUND)) return errorReply(source.rejection);
  // The durability requires a replica, and none responds.
  if (gate?.acks.refusesWrites === true) return noReplicaReply(address);
  // A closed gate means that the master has no valid lease. The server's own BUSY or LOADING error (`refusal`) takes
  // precedence, because such a server also loses its lease.
  const isFenced = gate?.isOpen === false && !gate.isReplica;
  return gate?.refusal.reply ?? (isFenced ? REPLY_NOT_PERMITTED : unreachableReply(address));
}
