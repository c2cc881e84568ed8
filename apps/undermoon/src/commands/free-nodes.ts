import { setTimeout as wait } from 'node:timers/promises';

import { hasMigrations, countKeys } from '@undermoon/admin';
import { BrokerClientError } from '@undermoon/broker-api/client';
import type { ClusterName, NodeMeta } from '@undermoon/cluster-meta';

import type { Call } from './cluster-call.ts';
import { readCredentials } from './logins.ts';
import { answerOf, untilSignal } from './long-wait.ts';
import { printJson, printText } from '../output/print.ts';

export const CHUNK_NODES = 4;
const LOOK_MS = 250;
/** Proxies begin to delete what they have given away after a few seconds, and then go on without a break. */
const STANDSTILL_MS_MAX = 15_000;
const TELL_MS = 5000;

/** Whether there are nodes that `freeNodes` would take out. A broker lists them chunk by chunk. */
export function hasFreeChunk(nodes: readonly NodeMeta[]): boolean {
  const used = nodes.flatMap(({ slots }, index) =>
    slots.length === 0 ? [] : Math.floor(index / CHUNK_NODES),
  );
  return new Set(used).size * CHUNK_NODES < nodes.length;
}

/**
 * Takes the nodes without slots out of a cluster. First they get the time to become empty, because nothing is deleted from a free server.
 * `goal`: the number of nodes that this is a step towards.
 */
export async function freeNodes(call: Call, name: ClusterName, goal?: number): Promise<void> {
  const { broker, invocation } = call;
  const again = goal === undefined ? `remove-free ${name}` : `scale ${name} --nodes ${goal}`;
  const text = `the nodes without slots are not free yet: "undermoon cluster ${again}" goes on`;
  const keysLeft = await untilSignal(text, (signal) => untilEmptied(call, name, signal));
  await broker.deleteFreeNodes(name).catch(async (error: unknown) => {
    // Somebody else may have been faster.
    const areGone = error instanceof BrokerClientError && error.code === 'FREE_NODE_NOT_FOUND';
    if (!areGone || (await broker.clusterInfo(name)).nodeNumber !== goal) throw error;
  });
  if (invocation.has('json')) {
    printJson({ removedFrom: name, keysLeft });
    return;
  }
  const { nodeNumber } = await broker.clusterInfo(name);
  printText(`the nodes without slots are free; cluster ${name} has ${nodeNumber} nodes`);
  if (keysLeft === 0) return;
  const state = keysLeft === null ? 'do not say whether they are empty' : `keep ${keysLeft} keys`;
  printText(`their servers ${state}: they are emptied when they join a cluster again`);
}

/** Returns how many keys the masters without slots keep; null: one of them does not say. */
async function untilEmptied(
  { broker, invocation }: Call,
  name: ClusterName,
  signal: AbortSignal,
): Promise<number | null> {
  const isJson = invocation.has('json');
  const onAway = (): unknown => isJson || printText('the broker does not answer; it is awaited');
  let fewest = { keys: Infinity, at: performance.now() };
  let toldAt = -Infinity;
  for (;;) {
    // Somebody else may give them slots again meanwhile.
    const nodes = (await answerOf(() => broker.cluster(name), onAway, signal))?.nodes ?? [];
    // The broker will say that none can be freed now.
    if (hasMigrations(nodes)) return null;
    const slotless = nodes.filter(({ slots }) => slots.length === 0);
    const keys = await countKeys(slotless, readCredentials(invocation.env).servers);
    const now = performance.now();
    if (keys !== null && keys < fewest.keys) fewest = { keys, at: now };
    if (keys === 0 || now - fewest.at > STANDSTILL_MS_MAX) return keys;
    if (now - toldAt >= TELL_MS) {
      toldAt = now;
      const left = keys === null ? 'one does not say how far it is' : `${keys} keys left`;
      if (isJson) printJson({ event: 'emptying', keys });
      else printText(`the nodes without slots delete what they have given away: ${left}`);
    }
    await wait(LOOK_MS, undefined, { signal });
  }
}
