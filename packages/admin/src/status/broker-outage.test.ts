import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { expect, it, onTestFinished } from 'vitest';

import { findBrokerOutage } from './broker-outage.ts';
import { describeUnreachableBroker } from './judge/control-plane.ts';
import type { Problem } from './problem.ts';
import { getInstructions } from './describe/installation.ts';
import { addFixes } from './problem.ts';

const createOutage = (reason: string) =>
  addFixes([describeUnreachableBroker(reason)], getInstructions({}))[0]!;

/** Nothing listens on this port. */
const DOWN = '127.0.0.1:1';
const NO_STORAGE = createOutage('no quorum');
/** Longer than a test may take, so that no result depends on it. */
const timeoutMs = 600_000;

/** Starts a broker whose first `failureCount` requests for its epoch fail for lack of its storage. */
async function startBroker(failureCount: number, problems: readonly Problem[]): Promise<string> {
  let count = 0;
  const server = createServer(({ url }, response) => {
    if (url === '/api/v3/problems') return response.end(JSON.stringify({ problems }));
    if (++count > failureCount) return response.end('7');
    return response.writeHead(504).end('{"error":"EXTERNAL_TIMEOUT"}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it('finds no outage if one of the brokers responds, if only at the second attempt', async () => {
  for (const failureCount of [0, 1]) {
    const broker = `${DOWN},${await startBroker(failureCount, [])}`;
    expect(await findBrokerOutage({ broker, timeoutMs })).toBeNull();
  }
});

it.each([
  [[NO_STORAGE], 'cannot access its storage'],
  [[], 'is overloaded or cannot access its storage'],
])('reports a broker without its storage once if it lists %j', async (problems, reason) => {
  const broker = await startBroker(Infinity, problems);
  expect(await findBrokerOutage({ broker, timeoutMs })).toEqual({
    reason,
    hasReports: true,
    problems: [problems[0] ?? createOutage(`it ${reason}`)],
    proxies: [],
  });
});

it('reports an outage without any reports only after a request has failed', async () => {
  const options = { broker: DOWN, seeds: [DOWN], timeoutMs };
  expect(await findBrokerOutage(options)).toBeNull();
  expect(await findBrokerOutage({ ...options, hasFailed: true })).toMatchObject({
    reason: 'is unavailable',
    hasReports: false,
    proxies: [{ health: 'unreachable' }],
  });
});
