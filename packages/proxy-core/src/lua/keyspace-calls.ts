// Finds the scripts that the guard is going to stop at KEYS, SCAN or a similar command, so that they can be rejected
// before they start. This only reads the source: whatever it misses, the guard rejects at the call.
//
// See `script-guard.ts` for the guard.
import type { Node } from 'luaparse';
import { type ApiCall, findRegistrations } from './api-calls.ts';
import { KEYSPACE_COMMANDS } from './script-guard.ts';
import { getString, type SyntaxTree } from './syntax-tree.ts';

/** How a script uses the whole keyspace. 'pattern' means only KEYS or SCAN, which a hash tag can limit to one slot. */
export type KeyspaceUse = 'none' | 'pattern' | 'all';

/**
 * Reports the commands on the whole keyspace that a script calls outside of conditions and helper functions.
 * @param functionName Set if the script stands for a call of that function.
 */
export function findKeyspaceUse(
  tree: SyntaxTree,
  calls: readonly ApiCall[],
  functionName: string | undefined,
): KeyspaceUse {
  const called = findRegistrations(tree).find(({ name }) => name && name === functionName);
  const isConditional = (node: Node): boolean => {
    if (node.type !== 'FunctionDeclaration')
      return node.type === 'LogicalExpression' || node.type.endsWith('Clause');
    return node !== called?.callback && tree.findCall(node) === undefined;
  };
  const names = calls.flatMap(({ node, command = '' }) => {
    const name = command.toLowerCase();
    const isKeyspace = KEYSPACE_COMMANDS.includes(` ${name} `);
    return isKeyspace && !tree.listAncestors(node).some(isConditional) ? name : [];
  });
  if (names.length === 0) return 'none';
  if (names.some((name) => name !== 'keys' && name !== 'scan')) return 'all';
  // A string with a hash tag may be a pattern for one slot, so the decision is left to the guard.
  return tree.nodes.some((node) => getString(node)?.includes('{')) ? 'none' : 'pattern';
}
