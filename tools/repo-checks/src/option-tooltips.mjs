// Adds a doc comment to each entry of the option tables in the built declarations of the current package. The option
// types are mapped from those tables, so editors show the comments as tooltips.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import ts from 'typescript';
import { describeOption } from './option-docs.mjs';

for (const name of readdirSync('dist').filter((each) => each.endsWith('.d.ts'))) {
  const file = `dist/${name}`;
  const source = readFileSync(file, 'utf8');
  let output = '';
  let copied = 0;
  /** @param {ts.Node} node @returns {void} */
  const visit = (node) => {
    const text = describeOption(node);
    if (text === null) return node.forEachChild(visit);
    const comment = `/** ${text.replaceAll('*/', '*\\/')} */\n    `;
    output += source.slice(copied, node.getStart()) + comment;
    copied = node.getStart();
  };
  visit(ts.createSourceFile(file, source, ts.ScriptTarget.Latest, true));
  writeFileSync(file, output + source.slice(copied));
}
