// Reports the load of each slot, so that a cluster can be rebalanced by traffic or by memory.
import type { Buffer } from 'node:buffer';
import { encodeSlotMemoryStep, encodeSlotTraffic, toSlotValues } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { errorReply } from '../protocol/replies.ts';
import { decodeArg } from '../control/command-args.ts';
import type { ControlState } from './member-state.ts';
import { queryLoops } from '../control/key-stats-command.ts';
import { isMemoryCursor } from '../key-stats/memory-scanner.ts';

const SYNTAX = errorReply('ERR expected UMCTL SLOTSTATS TRAFFIC, or MEMORY <master> <cursor>');
const NOT_SAMPLING = errorReply('ERR sampling is disabled; set key_samples_per_second above 0');

/** Handles `UMCTL SLOTSTATS TRAFFIC` and `UMCTL SLOTSTATS MEMORY master cursor`. Never rejects. */
export async function handleSlotStats(
  state: ControlState,
  args: readonly Buffer[],
): Promise<Buffer> {
  const metric = decodeArg(args, 2)?.toUpperCase();
  if (metric === 'TRAFFIC' && args.length === 3) return reportTraffic(state);
  const cursor = decodeArg(args, 4) ?? '';
  if (metric !== 'MEMORY' || args.length !== 5 || !isMemoryCursor(cursor)) return SYNTAX;
  const requested = decodeArg(args, 3);
  const master = state.metadata.localNodes.find((address) => address === requested);
  if (master === undefined) return errorReply('ERR no such local master');
  const step = await state.memoryScanner.step(master, cursor);
  if (!step.ok) return errorReply(`ERR cannot scan the keys: ${step.message}`);
  return new RespWriter().bulk(encodeSlotMemoryStep(step.value)).take();
}

async function reportTraffic({ options, bootId }: ControlState): Promise<Buffer> {
  if (options.keyStats?.isSampling !== true) return NOT_SAMPLING;
  const counts = await queryLoops(options, { kind: 'slot-traffic' });
  return new RespWriter().bulk(encodeSlotTraffic({ bootId, slots: toSlotValues(counts) })).take();
}
