// Preloaded into the processes and worker threads that tests start during `npm run coverage`. Records which parts of
// undermoon's bundles have run. NODE_V8_COVERAGE would lose the processes that tests kill, so this saves every second.
const { existsSync, readFileSync, realpathSync, renameSync, writeFileSync } =
  process.getBuiltinModule('node:fs');
const { fileURLToPath } = process.getBuiltinModule('node:url');

const BUNDLE = /\/apps\/undermoon[\w-]*\/dist\/[\w-]+\.js$|\/\.cache\/proxy-\w+\.mjs$/;
// Must equal UNDERMOON_COVERAGE_DIR, which a local cluster removes from the environment of its processes.
const DIRECTORY = `${__dirname}/../../../coverage/processes`;
const SAVE_INTERVAL_MS = 1000;

/** For each bundle, 1 for every character that has run. */
const bundles = new Map();

function update(url, functions) {
  const file = fileURLToPath(url);
  if (!bundles.has(file)) bundles.set(file, new Uint8Array(readFileSync(file).length + 1));
  const covered = bundles.get(file);
  // V8 lists a range before those that it contains, and counts only what has run since the last call.
  const latest = new Uint8Array(covered.length);
  for (const { startOffset, endOffset, count } of functions.flatMap(({ ranges }) => ranges))
    latest.fill(count > 0 ? 1 : 0, startOffset, endOffset);
  for (const [start, end] of listRanges(latest)) covered.fill(1, start, end);
}

function listRanges(covered) {
  const ranges = [];
  for (let start = covered.indexOf(1); start >= 0;) {
    const end = covered.indexOf(0, start);
    ranges.push([start, end]);
    start = covered.indexOf(1, end);
  }
  return ranges;
}

function record() {
  const session = new (process.getBuiltinModule('node:inspector').Session)();
  const output = `${DIRECTORY}/${crypto.randomUUID()}`;
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  const save = () =>
    session.post('Profiler.takePreciseCoverage', (error, { result }) => {
      if (error) throw error;
      for (const { url, functions } of result) if (BUNDLE.test(url)) update(url, functions);
      const entries = [...bundles].map(([file, covered]) => [file, listRanges(covered)]);
      writeFileSync(output, JSON.stringify(entries));
      renameSync(output, `${output}.json`);
    });
  setInterval(save, SAVE_INTERVAL_MS).unref();
  process.on('exit', save);
}

const { isMainThread } = process.getBuiltinModule('node:worker_threads');
const [, main = ''] = process.argv;
// A worker thread does not know its file yet.
if (!isMainThread || (existsSync(main) && BUNDLE.test(realpathSync(main)))) record();
