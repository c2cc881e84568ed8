import {
  parseSetCluster,
  parseSetRepl,
  type SetCluster,
  type SetRepl,
} from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import { checkMetadata, type MetadataRefusal } from '../routing/metadata-epoch.ts';
import { buildRoutingTable } from '../routing/routing-table.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import { wordsFrom, writeError } from './command-words.ts';

export function setCluster(state: ControlState, { args, writer }: ControlCall): void {
  const words = wordsFrom(args, 2);
  if (typeof words === 'number') {
    return writeError(writer, clusterFault(`InvalidArgs: word ${words}: not UTF-8`));
  }
  const parsed = parseSetCluster(words);
  if (parsed.ok) installCluster(state, parsed.value, writer);
  else writeError(writer, clusterFault(`${parsed.code}: ${parsed.message}`));
}

function installCluster(state: ControlState, command: SetCluster, writer: RespWriter): void {
  const { announceAddress, logger } = state.options;
  const { epoch, force, recipient, clusterName, local } = command;
  if (local.length > state.localNodesMax) {
    return writeError(writer, clusterFault(`InvalidArgs: ${nodesFault(state, local.length)}`));
  }
  const refusal = checkMetadata(
    { epoch, force, recipient, localAddresses: local.map(({ address }) => address) },
    { epoch: state.table.epoch, announceAddress },
  );
  if (refusal !== null) return refuse(state, refusal, writer);
  state.setTable(buildRoutingTable(command, announceAddress));
  logger.info({ epoch, clusterName, force }, 'accepted cluster metadata');
  if (command.configWarning === null) writer.simple('OK');
  else {
    logger.warn({ epoch, reason: command.configWarning }, 'ignored invalid cluster config');
    writer.simple('WARNING: ignored invalid config');
  }
}

export function setRepl(state: ControlState, { args, writer }: ControlCall): void {
  const words = wordsFrom(args, 2);
  if (typeof words === 'number') return writeError(writer, replFault(`word ${words}: not UTF-8`));
  const parsed = parseSetRepl(words);
  if (parsed.ok) installRoles(state, parsed.value, writer);
  else writeError(writer, replFault(parsed.message));
}

function installRoles(state: ControlState, command: SetRepl, writer: RespWriter): void {
  const { epoch, force, recipient, entries } = command;
  if (entries.length > state.localNodesMax) {
    return writeError(writer, replFault(nodesFault(state, entries.length)));
  }
  const refusal = checkMetadata(
    { epoch, force, recipient, localAddresses: entries.map(({ nodeAddress }) => nodeAddress) },
    { epoch: state.replicationEpoch, announceAddress: state.options.announceAddress },
  );
  if (refusal !== null) return refuse(state, refusal, writer);
  state.replicationEpoch = epoch;
  state.setRoles(entries);
  state.options.logger.info({ epoch, force }, 'accepted replication metadata');
  writer.simple('OK');
}

function refuse({ options }: ControlState, refusal: MetadataRefusal, writer: RespWriter): void {
  if (refusal === 'ERR_NOT_MY_META') {
    const { announceAddress } = options;
    options.logger.warn({ announceAddress }, 'refused metadata that is meant for another proxy');
  }
  writeError(writer, refusal);
}

function clusterFault(reason: string): string {
  return `Failed to parse args: ${reason}`;
}

function replFault(reason: string): string {
  return `Invalid arguments: ${reason}`;
}

function nodesFault(state: ControlState, count: number): string {
  return `${count} nodes: at most ${state.localNodesMax} (localNodesMax)`;
}
