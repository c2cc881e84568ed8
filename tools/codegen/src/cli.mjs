// Generates files from data/. With --check, writes nothing and fails if a generated file is out of date.
import { readFileSync, writeFileSync } from 'node:fs';
import { readReasons, readRows } from './read-data.mjs';
import { renderDocs } from './render-docs.mjs';
import { renderKeySpecs } from './render-lua.mjs';
import { renderTable } from './render-table.mjs';

const ROOT = new URL('../../../', import.meta.url);
const isCheck = process.argv.includes('--check');
const rows = readRows();
const files = {
  'packages/proxy-core/src/lua/wrapper/key-specs.generated.ts': renderKeySpecs(rows),
  'packages/commands/src/command-table.generated.ts': renderTable(rows),
  'docs/reference/commands.md': renderDocs(rows, readReasons()),
};

for (const [path, text] of Object.entries(files)) {
  if (readIfExists(path) === text) continue;
  if (isCheck) {
    console.error(`${path} is out of date: run pnpm codegen`);
    process.exitCode = 1;
  } else {
    writeFileSync(new URL(path, ROOT), text);
    console.log(`wrote ${path}`);
  }
}

function readIfExists(path) {
  try {
    return readFileSync(new URL(path, ROOT), 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return null;
    throw error;
  }
}
