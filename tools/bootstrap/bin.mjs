#!/usr/bin/env node
// Every command of an installation from git. It runs the program whose name it was started under.
import { existsSync } from 'node:fs';
import path from 'node:path';

const name = path.basename(process.argv[1] ?? '');
// npx runs the command that has the name of the package.
const program = /^undermoon-(?!repo$)/.test(name) ? name : 'undermoon';
const file = new URL(`../../dist/node_modules/${program}/dist/cli.js`, import.meta.url);
if (existsSync(file)) {
  await import(file.href);
} else {
  console.error(
    `${program} was not built, because npm ran no scripts. Uninstall it, and run: npm install --ignore-scripts=false <git URL>`,
  );
  process.exitCode = 1;
}
