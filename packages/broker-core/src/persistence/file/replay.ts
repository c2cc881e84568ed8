import { parsePayload, timelineEventSchema, type TimelineEvent } from '@undermoon/broker-api';
import { z } from 'zod';
import { apply, APPLY_VERSION } from '../../core/operations/apply.ts';
import {
  commandToJson,
  contextToJson,
  parseCommand,
  parseContext,
} from '../../core/state/command-codec.ts';
import type { StoreState } from '../../core/state/model.ts';
import { withEvents } from '../../core/state/timeline.ts';
import { BrokerError } from '../../errors.ts';
import { LogCorruptionError, type LogContent, type LogRecord } from './log-records.ts';
import type { StoreChange } from '../meta-storage.ts';

/** A state and the sequence number of the last log record applied to it. */
export interface ReplayedState {
  readonly state: StoreState;
  readonly sequence: number;
}

const recordSchema: z.ZodType<{
  readonly context?: unknown;
  readonly steps: readonly {
    readonly command?: unknown;
    readonly epoch: number;
    readonly events?: readonly TimelineEvent[] | undefined;
  }[];
}> = z.object({
  context: z.unknown(),
  steps: z.array(
    z.object({
      command: z.unknown(),
      epoch: z.number(),
      events: z.array(timelineEventSchema).optional(),
    }),
  ),
});

/** Builds the log record for a change. */
export function toLogRecord({ steps, context }: StoreChange): unknown {
  return {
    context: contextToJson(context),
    steps: steps.map(({ command, epoch, recorded = [] }) => ({
      command: commandToJson(command),
      epoch,
      ...(recorded.length === 0 ? {} : { events: recorded }),
    })),
  };
}

/**
 * Applies the log records that come after `from`. Throws STORE_DAMAGED if there is a gap, if they were written with
 * a different `APPLY_VERSION`, or if they do not produce the recorded epochs.
 */
export function replay(from: ReplayedState, log: LogContent): ReplayedState {
  const records = log.records.filter(({ sequence }) => sequence > from.sequence);
  const [first] = records;
  if (first === undefined) return from;
  if (first.sequence !== from.sequence + 1) {
    const reason = `begins with record ${first.sequence}, but record ${from.sequence + 1} is missing`;
    throw new BrokerError('STORE_DAMAGED', reason);
  }
  if (log.head.applyVersion !== APPLY_VERSION) throw versionMismatch(log.head.applyVersion);
  let { state } = from;
  for (const record of records) state = applyRecord(state, record);
  return { state, sequence: from.sequence + records.length };
}

function applyRecord(before: StoreState, record: LogRecord): StoreState {
  const parsed = parsePayload(recordSchema, record.json);
  if (!parsed.ok) throw damaged(record, parsed.message);
  const context = parseContext(parsed.value.context);
  if (!context.ok) throw damaged(record, context.message);
  let state = before;
  for (const step of parsed.value.steps) {
    const command = parseCommand(step.command);
    if (!command.ok) throw damaged(record, command.message);
    state = withEvents(apply(state, command.value, context.value).state, step.events ?? []);
    if (state.globalEpoch !== step.epoch) {
      const message = `${command.value.kind} produces epoch ${state.globalEpoch} instead of ${step.epoch}`;
      throw damaged(record, message);
    }
  }
  return state;
}

function versionMismatch(version: number): BrokerError {
  return new BrokerError(
    'STORE_DAMAGED',
    `contains changes written by another version of the broker (apply version ${version}, expected ` +
      `${APPLY_VERSION}), which this one could replay differently. Start the earlier version once ` +
      'and stop it with SIGTERM: it then leaves a snapshot that every later version reads',
  );
}

function damaged(record: LogRecord, message: string): LogCorruptionError {
  const reason = `has an invalid record ${record.sequence}: ${message}`;
  return new LogCorruptionError(reason, record.offset, record.sequence - 1);
}
