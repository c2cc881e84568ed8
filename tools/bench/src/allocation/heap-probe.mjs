// Preloaded into the measured process: node --expose-gc --import heap-probe.mjs PROGRAM. Handles requests from the
// parent (see heap-request.ts) one at a time over the IPC channel.
import { Session } from 'node:inspector/promises';
import v8 from 'node:v8';

const COLLECTIONS = 5;
const SAMPLING_BYTES = 4096;

let profiler = new v8.GCProfiler();
let startBytes = 0;
let startTurns = 0;
const session = new Session();
session.connect();

/** @type {Map<unknown, () => object | Promise<object>>} */
const HANDLERS = new Map(Object.entries({ collect, start, stop, sample, sampled }));

// An unhandled rejection deliberately terminates the process.
process.on('message', (request) => void handleRequest(request));
// For a process without an IPC channel.
process.on('SIGUSR2', () => process.stderr.write(`live memory: ${JSON.stringify(collect())}\n`));

/** @param {unknown} request */
async function handleRequest(request) {
  const handler = HANDLERS.get(request);
  if (handler === undefined) throw new Error(`unknown request: ${String(request)}`);
  const response = await Promise.resolve(handler());
  process.send?.(response);
}

/** Runs a full garbage collection and returns the remaining heap and external memory. */
function collect() {
  if (globalThis.gc === undefined) throw new Error('the program runs without --expose-gc');
  let heapBytes = Infinity;
  for (let count = 0; count < COLLECTIONS; count += 1) {
    // Memory released by finalizers is only freed by the next collection.
    globalThis.gc();
    // Consecutive readings can differ by up to 230 KiB, so use the minimum.
    heapBytes = Math.min(heapBytes, usedBytes());
  }
  return { heapBytes, externalBytes: process.memoryUsage().external };
}

function start() {
  profiler = new v8.GCProfiler();
  profiler.start();
  startTurns = turns();
  startBytes = usedBytes();
  return {};
}

/** Returns the bytes allocated since `start`, by summing the heap growth between collections. */
function stop() {
  const endBytes = usedBytes();
  const endTurns = turns();
  let allocatedBytes = 0;
  let scavenges = 0;
  let lastBytes = startBytes;
  for (const { gcType, beforeGC, afterGC } of profiler.stop().statistics) {
    allocatedBytes += beforeGC.heapStatistics.usedHeapSize - lastBytes;
    lastBytes = afterGC.heapStatistics.usedHeapSize;
    if (gcType === 'Scavenge') scavenges += 1;
  }
  allocatedBytes += endBytes - lastBytes;
  return { allocatedBytes, scavenges, turns: endTurns - startTurns };
}

async function sample() {
  await session.post('HeapProfiler.startSampling', {
    samplingInterval: SAMPLING_BYTES,
    includeObjectsCollectedByMajorGC: true,
    includeObjectsCollectedByMinorGC: true,
  });
  return {};
}

/** Returns the bytes allocated since `sample`, grouped by function and caller. */
async function sampled() {
  const { profile } = await session.post('HeapProfiler.stopSampling');
  /** @type {Map<string, number>} */
  const bytesBySite = new Map();
  addSites(profile.head, '', bytesBySite);
  return { sites: [...bytesBySite].toSorted(([, left], [, right]) => right - left) };
}

/**
 * @param {import('node:inspector').HeapProfiler.SamplingHeapProfileNode} node
 * @param {string} caller
 * @param {Map<string, number>} bytesBySite Modified in place.
 */
function addSites({ callFrame, selfSize, children }, caller, bytesBySite) {
  const { functionName, url, lineNumber } = callFrame;
  const file = url.slice(url.lastIndexOf('/') + 1);
  const name = `${functionName || '(anonymous)'}${file === '' ? '' : ` ${file}:${lineNumber + 1}`}`;
  if (selfSize > 0) {
    const site = caller === '' ? name : `${caller} > ${name}`;
    bytesBySite.set(site, (bytesBySite.get(site) ?? 0) + selfSize);
  }
  for (const child of children) addSites(child, name, bytesBySite);
}

function usedBytes() {
  return v8.getHeapStatistics().used_heap_size;
}

function turns() {
  return performance.nodeTiming.uvMetricsInfo.loopCount;
}
