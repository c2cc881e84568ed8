import ts from 'typescript';
import { problem, type Problem } from './problem.ts';
import { getLine, parseTypeScript, walk } from './syntax-tree.ts';

const MESSAGE =
  'is expected to reject, but something else is awaited first, so the rejection may be unhandled; ' +
  'attach a handler where the promise is created (Promise.allSettled, then or catch)';

/** Finds promises in tests that may reject before a handler is attached. */
export function checkTestRejections(path: string, source: string): Problem[] {
  const problems: Problem[] = [];
  const visit = (node: ts.Node): void => {
    if (!ts.isVariableDeclaration(node) || !isUnhandled(node)) return;
    problems.push(problem(path, `${node.name.getText()} ${MESSAGE}`, getLine(node)));
  };
  walk(parseTypeScript(path, source), visit);
  return problems;
}

/** Matches `const name = work()` if its first use is `expect(name).rejects` and another `await` comes before that. */
function isUnhandled({ name, initializer, parent }: ts.VariableDeclaration): boolean {
  const block = parent.parent.parent;
  if (!ts.isIdentifier(name) || !initializer || !ts.isBlock(block)) return false;
  if (ts.isFunctionLike(initializer) || ts.isAwaitExpression(initializer)) return false;
  const isLater = (node: ts.Node): boolean => node.pos >= parent.end;
  const use = find(block, (node) => {
    return isLater(node) && ts.isIdentifier(node) && node.text === name.text;
  });
  if (use === null || !isExpectedRejection(use)) return false;
  const isBefore = (node: ts.Node): boolean => isLater(node) && node.end <= use.pos;
  return find(block, (node) => ts.isAwaitExpression(node) && isBefore(node)) !== null;
}

/** Returns `true` if the node is `name` in `expect(name).rejects`. */
function isExpectedRejection({ parent: call }: ts.Node): boolean {
  if (!ts.isCallExpression(call) || call.expression.getText() !== 'expect') return false;
  return ts.isPropertyAccessExpression(call.parent) && call.parent.name.text === 'rejects';
}

/** Returns the first matching node under `root` in source order, without entering nested functions. */
function find(root: ts.Node, predicate: (node: ts.Node) => boolean): ts.Node | null {
  let found: ts.Node | null = null;
  const visit = (node: ts.Node): void => {
    if (found !== null || ts.isFunctionLike(node)) return;
    if (predicate(node)) found = node;
    else node.forEachChild(visit);
  };
  root.forEachChild(visit);
  return found;
}
