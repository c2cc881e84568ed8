import ts from 'typescript';
import { problem, type Problem } from './problem.ts';
import { getLine, parseTypeScript, walk } from './syntax-tree.ts';

/** Marks a function or method that does not run per command. The reason follows the marker. */
const COLD_MARK = 'Cold path: ';

/**
 * Finds per-command allocations and awaits in a data path file. Module initialization, constructors and functions
 * with a "Cold path: " comment are exempt.
 */
export function checkHotFile(path: string, source: string): Problem[] {
  const problems: Problem[] = [];
  walk(parseTypeScript(path, source), (node) => {
    const violation = describeViolation(node);
    if (violation === null || !isOnHotPath(node)) return;
    problems.push(problem(path, `${violation} in a hot file`, getLine(node)));
  });
  return problems;
}

function describeViolation(node: ts.Node): string | null {
  if (ts.isAwaitExpression(node)) return 'await';
  if (ts.isForOfStatement(node) && node.awaitModifier) return 'for await';
  if (ts.isSpreadElement(node) || ts.isSpreadAssignment(node)) return 'spread';
  if (ts.isNewExpression(node) && node.expression.getText() === 'Promise') return 'new Promise';
  if (ts.isPropertyAccessExpression(node) && node.name.text === 'then') return '.then';
  if (isFunction(node)) return 'a function created inside a function';
  return null;
}

function isFunction(node: ts.Node): boolean {
  return (
    ts.isArrowFunction(node) || ts.isFunctionExpression(node) || ts.isFunctionDeclaration(node)
  );
}

/** Returns `true` if the node is inside a function that is neither a constructor nor marked as cold. */
function isOnHotPath(node: ts.Node): boolean {
  let isInsideFunction = false;
  for (let outer = node.parent; !ts.isSourceFile(outer); outer = outer.parent) {
    if (ts.isConstructorDeclaration(outer) || isMarkedCold(outer)) return false;
    isInsideFunction ||= ts.isFunctionLike(outer);
  }
  return isInsideFunction;
}

function isMarkedCold(node: ts.Node): boolean {
  if (!ts.isFunctionDeclaration(node) && !ts.isMethodDeclaration(node)) return false;
  const { text } = node.getSourceFile();
  const comments = ts.getLeadingCommentRanges(text, node.pos) ?? [];
  return comments.some(({ pos, end }) => text.slice(pos, end).includes(COLD_MARK));
}

/** Finds listed hot files that do not exist, so that a renamed file cannot silently escape the check. */
export function checkHotFileList(hotFiles: readonly string[], files: readonly string[]): Problem[] {
  const existing = new Set(files);
  return hotFiles
    .filter((file) => !existing.has(file))
    .map((file) => problem('.oxlintrc.hot-files.json', `${file} does not exist`));
}
