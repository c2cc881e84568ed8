// Acts as the coordinator of three transactions, and leaves each unfinished. The proxies write the records.
import assert from 'node:assert/strict';
import { encodeCommand, getReplyItems, getReplyText } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { clusterDocument, findMaster } from '../broker-http.ts';
import { proxyEpoch } from '../query-node.ts';
import type { MixedCluster } from './mixed-cluster.ts';
import { DESTINATION, listKeyPair, SOURCE } from './recorded-data.ts';

const [NEAR, FAR] = [0, 8000];
/** No shard finishes a transaction by itself during the recording. */
const PATIENCE_MS = 600_000;

interface Step {
  readonly verb?: 'ask';
  readonly id: string;
  readonly slot: number;
  readonly key: string;
  readonly command?: readonly string[];
  readonly part?: object;
  readonly copies?: Buffer;
}

/** Needs the list `job` in `SOURCE`, and `renamed` in the first key of the pair `committed`. */
export async function leaveTransactions(cluster: MixedCluster): Promise<void> {
  const send = (step: Step, status: string): Promise<Buffer> => sendStep(cluster, step, status);

  // Both shards are prepared, so it is committed, but neither has run its part.
  const [near, far] = listKeyPair('prepared');
  await send({ id: 'a', slot: NEAR, key: near, command: ['RPUSH', near, 'pushed'] }, 'prepared');
  await send({ id: 'a', slot: FAR, key: far, command: ['RPUSH', far, 'pushed'] }, 'prepared');

  // The home has committed, and has the commands that go back to the lender.
  const [from, to] = listKeyPair('committed');
  const lender = { home: NEAR, lent: [[to, 'value']] };
  const copies = await send({ id: 'b', slot: FAR, key: to, part: lender }, 'prepared');
  const part = { home: NEAR, borrowed: [[to, 'value', FAR]] };
  const command = ['RENAME', from, to];
  await send({ id: 'b', slot: NEAR, key: from, command, part, copies }, 'committed');

  // One shard is prepared, and the other has refused.
  await send({ id: 'c', slot: NEAR, key: SOURCE, command: ['LPOP', SOURCE] }, 'prepared');
  await send({ verb: 'ask', id: 'c', slot: FAR, key: DESTINATION }, 'refused');
}

/** Returns the copies of the response, which must have this status. */
async function sendStep(cluster: MixedCluster, step: Step, status: string): Promise<Buffer> {
  const { verb = 'prepare', id, slot, key, command, copies = '' } = step;
  const master = findMaster(await clusterDocument(cluster.brokerUrl, cluster.name), slot);
  const address = master?.proxy_address ?? assert.fail(`slot ${slot} has no master`);
  const part = {
    id,
    slot,
    shards: [NEAR, FAR],
    home: null,
    keys: [key],
    slots: [slot],
    database: 0,
    protocol: 2,
    user: null,
    count: command === undefined ? 0 : 1,
    isRead: false,
    isTransaction: false,
    needsMemory: true,
    lent: [],
    lentBytesMax: 1_000_000,
    borrowed: [],
    patienceMs: PATIENCE_MS,
    ...step.part,
  };
  const epoch = await proxyEpoch(address);
  const fields = verb === 'ask' ? { mayRefuse: true } : { part };
  const header = JSON.stringify({ verb, id, slot, cluster: cluster.name, epoch, ...fields });
  await using client = await RawClient.connect(address);
  const body = command === undefined ? '' : encodeCommand(command);
  const reply = await client.command('UMCTL', 'COMMIT', '1', header, body, copies);
  const [, response, , lent] = getReplyItems(reply);
  assert.ok(response !== undefined && lent?.type === 'bulk', JSON.stringify(reply));
  assert.match(getReplyText(response) ?? '', new RegExp(`"status":"${status}"`));
  return Buffer.from(lent.value);
}
