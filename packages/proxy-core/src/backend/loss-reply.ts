import {
  errorReply,
  REPLY_NOT_PERMITTED,
  serverFullReply,
  unreachableReply,
} from '../protocol/replies.ts';
import type { BackendConnection } from './backend-connection.ts';
import type { BackendLoss } from './lost-replies.ts';

/** Builds the error for a client whose command will get no reply from the backend. */
export function lossReply(source: BackendConnection, loss: BackendLoss): Buffer {
  const { address, gate, kind, isDedicated } = source.options;
  const isServerFull =
    !kind.speaksUmctl && source.rejection.startsWith('ERR max number of clients');
  // A shared connection can also fail commands that it had sent on an earlier socket.
  if (isServerFull && (isDedicated || loss === 'unreachable')) return serverFullReply(address);
  switch (loss) {
    case 'unreachable':
      return (
        gate?.refusal.reply ??
        (gate?.isOpen === false && !gate.isReplica
          ? REPLY_NOT_PERMITTED
          : unreachableReply(address))
      );
    case 'lost':
      return errorReply(
        `ERR connection to ${address} was lost, the command may have been executed`,
      );
    case 'timeout':
      return errorReply(
        `ERR no reply from ${address} for too long, the command may have been executed`,
      );
  }
}
