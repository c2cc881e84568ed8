import { setTimeout as wait } from 'node:timers/promises';

import type { ClusterName } from '@undermoon/cluster-meta';

import type { Call } from './cluster-call.ts';
import { keysOfMasters } from './keys-of-masters.ts';
import { loginsOf } from './logins.ts';
import { printJson, printText } from './output.ts';

const LOOK_MS = 250;
/** Proxies begin to delete what they have given away after a few seconds, and then go on without a break. */
const STANDSTILL_MS_MAX = 15_000;
const TELL_MS = 5000;

/** Takes the nodes without slots out of a cluster. First they get the time to become empty, because nothing is deleted from a free server. */
export async function freeNodes(call: Call, name: ClusterName): Promise<void> {
  const { broker, invocation } = call;
  const keysLeft = await untilEmptied(call, name);
  await broker.deleteFreeNodes(name);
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
): Promise<number | null> {
  const nodes = (await broker.cluster(name))?.nodes ?? [];
  const slotless = nodes.filter(({ slots }) => slots.length === 0);
  let fewest = { keys: Infinity, at: 0 };
  let toldAt = -Infinity;
  for (;;) {
    const keys = await keysOfMasters(slotless, loginsOf(invocation.env).servers);
    const now = performance.now();
    if (keys === null || keys === 0) return keys;
    if (keys < fewest.keys) fewest = { keys, at: now };
    if (now - fewest.at > STANDSTILL_MS_MAX) return keys;
    if (now - toldAt >= TELL_MS) {
      toldAt = now;
      if (invocation.has('json')) printJson({ event: 'emptying', keys });
      else printText(`the nodes without slots delete what they have given away: ${keys} keys left`);
    }
    await wait(LOOK_MS);
  }
}
