// The UMCTL subcommands for a change of the prefix rules.
import type { Buffer } from 'node:buffer';
import {
  encodePrefixStepResult,
  getKeyPlacement,
  listMovingPrefixes,
  type NodeAddress,
  parsePrefixes,
  parsePrefixStep,
} from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { hasSlot, KeyPlacement } from '@undermoon/slots';
import { decodeArg, writeError } from '../control/command-args.ts';
import type { ControlCall } from '../control/control-state.ts';
import { errorReply } from '../protocol/replies.ts';
import { findLocalRanges } from '../routing/departures.ts';
import type { ControlState } from './member-state.ts';

/** Each takes a quarter of a second. */
const SCAN_STEPS_MAX = 6;

/** Handles `UMCTL PREFIXES [step]`. Without a step, the reply only shows that this release has prefix rules. */
export function handlePrefixes(
  { migrator }: ControlState,
  { args, writer }: ControlCall,
): Promise<Buffer> | void {
  if (args.length === 2) return void writer.simple('OK');
  const step = parsePrefixStep(decodeArg(args, 2) ?? '');
  if (!step.ok) return writeError(writer, `ERR ${step.message}`);
  return migrator.prefixes
    .handle(step.value)
    .then((result) => writer.bulk(encodePrefixStepResult(result)).take());
}

/**
 * Handles `UMCTL KEYSTATS PREFIXES rules`, which says what new rules would do to the keys of the local masters. The reply
 * has the keys that would pause, those of them that would move, their bytes, and 1 if these are estimates from a sample.
 */
export async function countPrefixKeys(state: ControlState, text: string): Promise<Buffer> {
  const rules = parsePrefixes(text);
  if (rules === null) return errorReply('ERR invalid prefixes');
  const { localNodes } = state.metadata;
  const all = await Promise.all(localNodes.map((master) => countOn(state, master, rules)));
  const failure = all.find((each) => typeof each === 'string');
  if (failure !== undefined) return errorReply(`ERR cannot scan the keys: ${failure}`);
  const sum = (index: number): number =>
    all.reduce((total, each) => total + Number(each[index]), 0);
  return new RespWriter()
    .bulk([sum(0), sum(1), sum(2), Math.sign(sum(3))].map(Math.round).join(' '))
    .take();
}

async function countOn(
  { metadata, memoryScanner }: ControlState,
  master: NodeAddress,
  rules: readonly string[],
): Promise<readonly number[] | string> {
  const [before, after] = [getKeyPlacement(metadata.config), new KeyPlacement(rules)];
  const changed = new KeyPlacement(listMovingPrefixes(metadata.config, rules));
  const slots = findLocalRanges(metadata, [master]);
  let [scanned, paused, moved, movedBytes] = [0, 0, 0, 0];
  for (let [cursor, steps] = ['0', 1]; ; steps++) {
    const step = await memoryScanner.step(master, cursor, ({ database, key, bytes }) => {
      if (database !== 0 || changed.findPrefix(key, 0, key.length) === null) return;
      if (!hasSlot(slots, before.getKeySlot(key))) return;
      paused++;
      if (hasSlot(slots, after.getKeySlot(key))) return;
      moved++;
      movedBytes += bytes;
    });
    if (!step.ok) return step.message;
    ({ cursor } = step.value);
    scanned += step.value.scannedKeys;
    if (cursor !== '0' && steps < SCAN_STEPS_MAX) continue;
    const factor = cursor === '0' ? 1 : step.value.keyCount / Math.max(1, scanned);
    return [paused * factor, moved * factor, movedBytes * factor, Number(cursor !== '0')];
  }
}
