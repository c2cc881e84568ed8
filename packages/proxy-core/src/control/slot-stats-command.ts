import type { Buffer } from 'node:buffer';
import { encodeSlotMemoryStep, encodeSlotTraffic, toSlotValues } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { errorReply } from '../protocol/replies.ts';
import { decodeArg } from './command-args.ts';
import type { ControlState } from './control-state.ts';

const SYNTAX = errorReply(
  'ERR expected UMCTL SLOTSTATS TRAFFIC <seconds>, or MEMORY <master> <cursor>',
);

/** Handles `UMCTL SLOTSTATS TRAFFIC seconds` and `UMCTL SLOTSTATS MEMORY master cursor`. Never rejects. */
export async function handleSlotStats(
  state: ControlState,
  args: readonly Buffer[],
): Promise<Buffer> {
  const metric = decodeArg(args, 2)?.toUpperCase();
  if (metric === 'TRAFFIC' && args.length === 4) {
    const seconds = decodeArg(args, 3) ?? '';
    return /^\d{1,4}$/.test(seconds) ? reportTraffic(state, 1000 * Number(seconds)) : SYNTAX;
  }
  const cursor = decodeArg(args, 4) ?? '';
  if (metric !== 'MEMORY' || args.length !== 5 || !/^\d{1,20}$/.test(cursor)) return SYNTAX;
  const requested = decodeArg(args, 3);
  const master = state.metadata.localNodes.find((address) => address === requested);
  if (master === undefined) return errorReply('ERR no such local master');
  const step = await state.memoryScanner.step(master, cursor);
  if (!step.ok) return errorReply(`ERR cannot scan the keys: ${step.message}`);
  return new RespWriter().bulk(encodeSlotMemoryStep(step.value)).take();
}

async function reportTraffic(
  { options: { queryLoops }, bootId }: ControlState,
  durationMs: number,
): Promise<Buffer> {
  const counts = await new Promise<readonly number[]>((resolve) => {
    if (queryLoops === undefined) resolve([]);
    else queryLoops({ kind: 'slot-traffic', durationMs }, (response) => resolve(response.counts));
  });
  return new RespWriter().bulk(encodeSlotTraffic({ bootId, slots: toSlotValues(counts) })).take();
}
