// Preloaded into the programs that the speed guard starts. It acts only in proxies:
//
// - The first one that can create the file in GUARD_PID_FILE continues under callgrind, with the same process ID.
// - SIGUSR2 stops time: no timer fires any more, and each reading of the clock advances it by one step. A proxy then
//   does the same work for the same input however slowly it runs, and neither a lease nor a timeout expires.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { setFlagsFromString } from 'node:v8';

const CLOCK_STEP_MS = 0.001;
const NEVER_MS = 2 ** 31 - 1;
const VALGRIND_FLAGS = [
  '--quiet',
  '--tool=callgrind',
  '--instr-atstart=no',
  '--read-inline-info=no',
  // The default lock of the threads is a pipe, whose reads and writes would count as those of the proxy.
  '--fair-sched=yes',
];
/** V8 compiles and collects on the main thread, with fixed seeds, and reaches its last tier a hundred times sooner. */
const NODE_FLAGS = [
  '--predictable',
  '--random-seed=1',
  '--hash-seed=1',
  // Nothing is optimized until time stops. Under valgrind, that would take longer than the start itself.
  '--turbo-filter=~',
  '--no-maglev',
  '--no-use-osr',
  '--invocation-count-for-turbofan=30',
  '--minimum-invocations-after-ic-update=10',
];

const { GUARD_PID_FILE: pidFile, GUARD_VALGRIND: valgrind } = process.env;
if (process.argv[1]?.includes('undermoon-proxy') && pidFile && valgrind) {
  if (claimFile(pidFile)) {
    const output = `--callgrind-out-file=${path.join(path.dirname(pidFile), 'callgrind.out')}`;
    const node = [process.execPath, ...NODE_FLAGS, ...process.execArgv, ...process.argv.slice(1)];
    process.execve?.(valgrind, [valgrind, ...VALGRIND_FLAGS, output, ...node]);
  }
  stopTimeOnSignal();
}

/** @param {string} file */
function claimFile(file) {
  try {
    writeFileSync(file, `${process.pid}`, { flag: 'wx' });
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EEXIST') return false;
    throw error;
  }
}

function stopTimeOnSignal() {
  const readMonotonic = performance.now.bind(performance);
  const readDate = Date.now;
  const time = { isStopped: false, monotonicMs: 0.5, dateMs: 0.5 };
  // The real clocks are still read, because that is part of the cost.
  performance.now = () => {
    const nowMs = readMonotonic();
    return time.isStopped ? (time.monotonicMs += CLOCK_STEP_MS) : nowMs;
  };
  Date.now = () => {
    const nowMs = readDate();
    return time.isStopped ? time.dateMs : nowMs;
  };
  for (const name of /** @type {const} */ (['setTimeout', 'setInterval'])) {
    const start = globalThis[name];
    /** @type {(callback: (...args: unknown[]) => void, delayMs?: number, ...args: unknown[]) => NodeJS.Timeout} */
    const startUnlessStopped = (callback, delayMs, ...args) => {
      const fire = () => (time.isStopped ? clearTimeout(timer) : callback(...args));
      const timer = start(fire, time.isStopped ? NEVER_MS : delayMs);
      return timer;
    };
    Object.assign(globalThis, { [name]: startUnlessStopped });
  }
  process.on('SIGUSR2', () => {
    Object.assign(time, { isStopped: true, monotonicMs: readMonotonic(), dateMs: readDate() });
    setFlagsFromString('--turbo-filter=*');
  });
}
