import { setTimeout as wait } from 'node:timers/promises';

import {
  isSlotOwnedBy,
  describeMigrationProblem,
  fetchMigrationProgress,
  type MigrationProgress,
  describeLegacyPeer,
  findMigrationProgress,
  NodeProbe,
  countTaggedSlots,
  formatSlots,
} from '@undermoon/admin';
import type { ClusterName, MigrationTask, NodeAddress } from '@undermoon/cluster-meta';

import { CommandError } from '../errors.ts';
import { formatTable } from '../output/status-table.ts';
import { LiveScreen } from '../output/live-screen.ts';
import type { Call } from './cluster-call.ts';
import { readCredentials } from './logins.ts';
import { answerOf, untilSignal } from './long-wait.ts';
import { printJson, printText } from '../output/print.ts';

const LOOK_MS = 500;
const HEAD = ['FROM', 'TO', 'SLOTS', 'STATE', 'DONE', 'KEYS', 'MB/S', 'LAG', 'LEFT'] as const;
const BAR_WIDTH = 10;

/** A move as it was seen last. */
interface Move extends MigrationProgress {
  readonly slots: string;
  readonly slotCount: number;
  readonly firstSlot: number;
  readonly at: number;
}

const NOTHING = { done: 0, keys: 0, bytes: 0, lagBytes: 0, old: '', problem: '' };

/**
 * Shows how far the moves of a cluster's slots are until none is left. Throws a `CommandError` REFUSED when they were
 * paused, or some cancelled, and INTERRUPTED at a signal, which does not end the moves.
 * `afterCancel`: the command that makes up for cancelled moves.
 */
export async function followMoves(
  call: Call,
  name: ClusterName,
  afterCancel = `cluster rebalance ${name}`,
): Promise<void> {
  const text = `the moves go on: "undermoon cluster migrations ${name}" shows them, and its --cancel ends them`;
  const cancelled = await untilSignal(text, (signal) => follow(call, name, signal));
  if (cancelled > 0)
    throw unfinished(`the moves of ${cancelled} slots were cancelled`, afterCancel);
}

/** Returns the number of slots whose moves were cancelled. */
async function follow(
  { broker, invocation }: Call,
  name: ClusterName,
  signal: AbortSignal,
): Promise<number> {
  const isJson = invocation.has('json');
  const screen = process.stdout.isTTY && !isJson ? new LiveScreen(process.stdout) : null;
  const sources = new Sources(readCredentials(invocation.env).proxies);
  const onAway = (): unknown =>
    isJson || say(screen, 'the broker does not answer; the moves go on without it');
  let before: readonly Move[] = [];
  let cancelled = 0;
  try {
    for (;;) {
      const { isPaused, migrations } = await answerOf(
        () => broker.migrations(name),
        onAway,
        signal,
      );
      const tasks = migrations.map(({ task, isRunning }) => ({ task, isRunning }));
      const moves = await Promise.all(tasks.map((each) => sources.look(each.task, each.isRunning)));
      const rows = moves.map((move) => rowOf(move, before));
      screen?.draw(moves.length === 0 ? [] : formatTable(HEAD, rows).split('\n'));
      // After a failover the same slots may go elsewhere.
      const open = new Set(moves.map(({ slots }) => slots));
      const ended = before.filter(({ slots }) => !open.has(slots));
      const cluster =
        ended.length === 0 ? null : await answerOf(() => broker.cluster(name), onAway, signal);
      for (const move of ended) {
        const isCancelled = isSlotOwnedBy(cluster?.nodes ?? [], move.firstSlot, move.from);
        if (isCancelled) cancelled += move.slotCount;
        tell(screen, isJson, move, isCancelled);
      }
      for (const move of moves) tellProblem(screen, isJson, move, before);
      if (isJson && moves.length > 0) printJson({ event: 'progress', moves: moves.map(jsonOf) });
      if (moves.length === 0) return cancelled;
      if (isPaused) throw unfinished(`the moves are paused`, `cluster migrations ${name} --resume`);
      before = moves;
      await wait(LOOK_MS, undefined, { signal });
    }
  } finally {
    sources.close();
  }
}

function unfinished(reason: string, command: string): CommandError {
  return new CommandError('REFUSED', `${reason}: "undermoon ${command}" goes on`);
}

/** The proxies that slots are moved between. */
class Sources {
  readonly #credentials: ConstructorParameters<typeof NodeProbe>[1];
  readonly #probes = new Map<NodeAddress, NodeProbe>();

  constructor(credentials: ConstructorParameters<typeof NodeProbe>[1]) {
    this.#credentials = credentials;
  }

  async look({ slots }: MigrationTask, isRunning: boolean): Promise<Move> {
    const { tag } = slots;
    const [from, to, proxies] =
      tag.kind === 'none'
        ? ['', '', []]
        : [
            tag.meta.srcNodeAddress,
            tag.meta.dstNodeAddress,
            [tag.meta.srcProxyAddress, tag.meta.dstProxyAddress],
          ];
    const said = isRunning ? await Promise.all(proxies.map((proxy) => this.#ask(proxy))) : [];
    const progress = findMigrationProgress(said.flat(), from, to);
    return {
      from,
      to,
      state: isRunning ? 'begins' : 'waits',
      ...(progress ?? NOTHING),
      slots: formatSlots([slots]),
      slotCount: countTaggedSlots([slots]),
      firstSlot: slots.ranges[0]?.[0] ?? 0,
      at: performance.now(),
    };
  }

  close(): void {
    for (const probe of this.#probes.values()) probe.close();
  }

  #ask(proxy: NodeAddress): Promise<readonly MigrationProgress[]> {
    const probe = this.#probes.get(proxy) ?? new NodeProbe(proxy, this.#credentials);
    this.#probes.set(proxy, probe);
    return fetchMigrationProgress(probe);
  }
}

function rowOf(move: Move, before: readonly Move[]): string[] {
  const last = before.find((other) => isSame(move, other));
  const seconds = last === undefined ? 0 : (move.at - last.at) / 1000;
  const bytesPerSecond = seconds > 0 ? Math.max(0, move.bytes - (last?.bytes ?? 0)) / seconds : 0;
  const donePerSecond = seconds > 0 ? (move.done - (last?.done ?? 0)) / seconds : 0;
  const left = donePerSecond > 0 ? `${Math.ceil((1 - move.done) / donePerSecond)} s` : '';
  return [
    move.from,
    move.to,
    String(move.slotCount),
    move.state,
    `${'█'.repeat(Math.floor(move.done * BAR_WIDTH)).padEnd(BAR_WIDTH, '░')} ${Math.floor(move.done * 100)} %`,
    String(move.keys),
    (bytesPerSecond / 1e6).toFixed(1),
    `${Math.ceil(move.lagBytes / 1000)} kB`,
    left,
  ];
}

function isSame(one: Move, other: Move): boolean {
  return one.from === other.from && one.to === other.to && one.slots === other.slots;
}

function tell(screen: LiveScreen | null, isJson: boolean, move: Move, isCancelled: boolean): void {
  const { from, to, slots, slotCount } = move;
  const text = isCancelled
    ? `cancelled: ${slotCount} slots stay at ${from}: ${slots}`
    : `moved ${slotCount} slots from ${from} to ${to}: ${slots}`;
  if (isJson) printJson({ event: isCancelled ? 'cancelled' : 'moved', from, to, slots });
  else say(screen, text);
}

/** Once for each new one. With JSON it is part of the progress. */
function tellProblem(
  screen: LiveScreen | null,
  isJson: boolean,
  move: Move,
  before: readonly Move[],
): void {
  const wasOld = before.some((other) => isSame(move, other) && other.old === move.old);
  if (!isJson && move.old !== '' && !wasOld) say(screen, describeLegacyPeer(move));
  const last = before.find((other) => isSame(move, other))?.problem ?? '';
  if (!isJson && move.problem !== '' && move.problem !== last)
    say(screen, describeMigrationProblem(move));
}

function say(screen: LiveScreen | null, text: string): void {
  if (screen === null) printText(text);
  else screen.printAbove(text);
}

function jsonOf({
  from,
  to,
  slots,
  state,
  done,
  keys,
  bytes,
  lagBytes,
  old,
  problem,
}: Move): unknown {
  return { from, to, slots, state, done, keys, bytes, lagBytes, old, problem };
}
