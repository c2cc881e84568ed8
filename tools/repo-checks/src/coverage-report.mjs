// The last step of `npm run coverage`. Merges vitest's coverage with what record-coverage.cjs saved in child processes and
// worker threads, prints the line coverage of each package, and lists the lines that never ran in coverage/uncovered.txt.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { eachMapping, TraceMap } from '@jridgewell/trace-mapping';

const root = path.join(import.meta.dirname, '../../..');
const directory = path.join(root, 'coverage');
const processesDirectory = process.env.UNDERMOON_COVERAGE_DIR ?? '';
if (processesDirectory === '')
  throw new Error('UNDERMOON_COVERAGE_DIR is not set: run `npm run coverage`');

/** @param {string} file */
const readJson = (file) => JSON.parse(readFileSync(path.resolve(directory, file), 'utf8'));

/** Returns for each source file the lines on which a statement starts, and whether one has run inside vitest. */
function readVitestLines() {
  /** @type {Map<string, Map<number, boolean>>} */
  const files = new Map();
  for (const [file, { statementMap, s }] of Object.entries(
    readJson('vitest/coverage-final.json'),
  )) {
    const lines = new Map();
    for (const [id, { start }] of Object.entries(statementMap))
      lines.set(start.line, lines.get(start.line) === true || s[id] > 0);
    files.set(file, lines);
  }
  return files;
}

/** Returns for each bundle its code, and 1 for every character that some process has run. */
function readBundles() {
  /** @type {Map<string, { code: string, covered: Uint8Array }>} */
  const bundles = new Map();
  const names = readdirSync(processesDirectory);
  for (const name of names.filter((each) => each.endsWith('.json'))) {
    for (const [file, ranges] of readJson(path.join(processesDirectory, name))) {
      if (!bundles.has(file)) {
        const code = readFileSync(file, 'utf8');
        bundles.set(file, { code, covered: new Uint8Array(code.length) });
      }
      for (const [start, end] of ranges) bundles.get(file)?.covered.fill(1, start, end);
    }
  }
  return bundles;
}

const files = readVitestLines();
for (const [file, { code, covered }] of readBundles()) {
  const encoded = /sourceMappingURL=data:application\/json;(?:charset=utf-8;)?base64,(.+)\s*$/.exec(
    code,
  )?.[1];
  if (encoded === undefined) throw new Error(`${file} has no inline source map`);
  const lineStarts = [0, ...Array.from(code.matchAll(/\n/g), ({ index }) => index + 1)];
  const map = new TraceMap(Buffer.from(encoded, 'base64').toString(), file);
  eachMapping(map, ({ generatedLine, generatedColumn, source, originalLine }) => {
    const lines = files.get(source ?? '');
    const offset = (lineStarts[generatedLine - 1] ?? 0) + generatedColumn;
    if (originalLine !== null && lines?.has(originalLine) && covered[offset] === 1)
      lines.set(originalLine, true);
  });
}

/** @type {Map<string, { total: number, missed: number }>} */
const packages = new Map();
const all = { total: 0, missed: 0 };
let uncovered = '';
for (const [file, lines] of [...files].toSorted(([a], [b]) => a.localeCompare(b))) {
  const name = path.relative(root, file);
  const missed = [...lines].flatMap(([line, hasRun]) => (hasRun ? [] : [line]));
  if (missed.length > 0) uncovered += `${name}: ${missed.toSorted((a, b) => a - b).join(' ')}\n`;
  const folder = name.split('/', 2).join('/');
  const counts = packages.get(folder) ?? { total: 0, missed: 0 };
  packages.set(folder, counts);
  for (const sum of [counts, all]) {
    sum.total += lines.size;
    sum.missed += missed.length;
  }
}
writeFileSync(path.join(directory, 'uncovered.txt'), uncovered);
for (const [name, { total, missed }] of packages.set('all', all)) {
  const percent = (100 - (100 * missed) / total).toFixed(1).padStart(5);
  console.log(`${name.padEnd(30)} ${percent} %  ${total - missed} of ${total} lines`);
}
console.log('coverage/uncovered.txt lists the lines that no test has run.');
