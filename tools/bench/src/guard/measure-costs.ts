import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { BenchError } from '../errors.ts';
import { hasValue } from '../redis-command.ts';
import { countInstructions, countSystemCalls, setCounting } from './counters.ts';
import { findSteadyCost, type Cost, type Costs } from './guard-verdict.ts';
import { KEY, type GuardWorkload } from './guard-workloads.ts';
import { LockStep } from './lock-step.ts';
import { startSubject, type Subject } from './subjects.ts';

/** The batches repeat after this many, so that every window has the same requests. */
const WINDOW_BATCHES = 24;
const WARM_UP_WINDOWS = 7;
const WINDOWS_MAX = 40;

/** Counts what the proxy of a built checkout does per request. */
export async function measureCosts(
  checkout: string,
  workloads: readonly GuardWorkload[],
): Promise<Costs> {
  const costs: Record<string, Cost | null> = {};
  for (const [name, own] of Map.groupBy(workloads, ({ subject }) => subject)) {
    await using stack = new AsyncDisposableStack();
    const subject = await startSubject(name, checkout, stack);
    const steps = stack.use(new LockStep(subject.pid, subject.peerPids));
    for (const workload of own) costs[workload.name] = await measureCost(subject, steps, workload);
  }
  return costs;
}

async function measureCost(
  subject: Subject,
  steps: LockStep,
  workload: GuardWorkload,
): Promise<Cost | null> {
  const { pid } = subject;
  await using stack = new AsyncDisposableStack();
  const port = workload.isStandalone ? subject.standalonePort : subject.port;
  const clients: RawClient[] = [];
  for (let i = 0; i < workload.clients; i++) {
    const client = stack.use(await RawClient.connect({ port }));
    clients.push(client);
    await steps.runUntil(client.command('PING'));
  }
  const batches = createBatches(workload, workload.isStandalone ? subject.keys : subject.ownKeys);
  const runWindow = async (): Promise<void> => {
    for (const batch of batches)
      await steps.runUntil(sendBatch(clients, batch, workload.pipeline.length));
  };
  for (let i = 0; i < WARM_UP_WINDOWS; i++) await runWindow();
  steps.withProxy(() => setCounting(pid, true));
  const requests = WINDOW_BATCHES * workload.clients * workload.pipeline.length;
  const windows: Cost[] = [];
  let instructions = steps.withProxy(() => countInstructions(pid));
  while (windows.length < WINDOWS_MAX && findSteadyCost(windows) === null) {
    const before = { instructions, systemCalls: countSystemCalls(pid) };
    await runWindow();
    const systemCalls = (countSystemCalls(pid) - before.systemCalls) / requests;
    instructions = steps.withProxy(() => countInstructions(pid));
    windows.push({ instructions: (instructions - before.instructions) / requests, systemCalls });
  }
  steps.withProxy(() => setCounting(pid, false));
  return findSteadyCost(windows);
}

/** Returns what each client sends in each batch of a window. */
function createBatches({ clients, pipeline }: GuardWorkload, keys: readonly string[]): Buffer[][] {
  let next = 0;
  const encode = (args: readonly string[]): Buffer =>
    encodeCommand(args.map((arg) => (arg === KEY ? (keys[next++ % keys.length] ?? '') : arg)));
  return Array.from({ length: WINDOW_BATCHES }, () =>
    Array.from({ length: clients }, () => Buffer.concat(pipeline.map(encode))),
  );
}

/** @throws BenchError LOAD_FAILED for an error reply or a missing key, which would be cheaper than the real work */
async function sendBatch(
  clients: readonly RawClient[],
  batch: readonly Buffer[],
  count: number,
): Promise<void> {
  const sending = clients.map(async (client, i) => {
    await client.send(batch[i] ?? '');
    const wrong = (await client.replies(count)).find((reply) => !hasValue(reply));
    if (wrong) throw new BenchError('LOAD_FAILED', `the proxy replied ${JSON.stringify(wrong)}`);
    client.forgetReceived();
  });
  await Promise.all(sending);
}
