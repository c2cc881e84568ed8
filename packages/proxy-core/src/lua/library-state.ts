// A function that needs the wrapper runs as a script, which executes its library's code again for every call. So what a
// function stores in a variable of its library would be lost. This file finds such variables.
import type { Node } from 'luaparse';
import { getArguments, getField, isCall, type SyntaxTree } from './syntax-tree.ts';

/**
 * Returns a local variable of the library that one of its functions assigns to, or whose table it changes. It does not
 * follow a table through other variables.
 */
export function findLibraryState(tree: SyntaxTree): string | null {
  for (const node of tree.nodes) {
    const variable = tree.getVariable(node);
    if (variable?.owner !== null || !isChanged(tree, node)) continue;
    // The name in `function M.get()` is outside of that function.
    const [statement, ...outer] = tree.listAncestors(findWhole(tree, node));
    const around = statement?.type === 'FunctionDeclaration' ? outer : [statement, ...outer];
    if (around.some((each) => each?.type === 'FunctionDeclaration')) return variable.name;
  }
  return null;
}

/** Returns `name.field[index]` for `name`. */
function findWhole(tree: SyntaxTree, node: Node): Node {
  const parent = tree.getParent(node);
  const isPart = parent?.type === 'MemberExpression' || parent?.type === 'IndexExpression';
  return isPart && parent.base === node ? findWhole(tree, parent) : node;
}

function isChanged(tree: SyntaxTree, name: Node): boolean {
  const whole = findWhole(tree, name);
  const parent = tree.getParent(whole);
  if (parent === undefined || !isCall(parent)) return tree.isTarget(whole);
  const field = getField(parent.base, 'table');
  const changes = field === 'insert' || field === 'remove' || tree.isGlobal(parent.base, 'rawset');
  return changes && getArguments(parent)[0] === whole;
}
