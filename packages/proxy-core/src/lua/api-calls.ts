// Finds where a script calls `redis.call` and `redis.pcall`, also under other names, and where a library registers its
// functions.
import type { FunctionDeclaration, Node } from 'luaparse';
import { type Call, getArguments, getField, getString, type SyntaxTree } from './syntax-tree.ts';

export interface ApiCall {
  readonly node: Call;
  /** The name of the command as the script spells it, or `undefined` if that is computed. */
  readonly command: string | undefined;
  /** The arguments after the name. */
  readonly args: readonly Node[];
}

export interface ApiCalls {
  readonly calls: readonly ApiCall[];
  /** False if the script passes `redis.call` on, or the table that has it, so that it may make other calls too. */
  readonly isComplete: boolean;
}

export interface Registration {
  readonly name: string | undefined;
  /** The expression that is passed, and the function that it stands for. */
  readonly argument: Node;
  readonly callback: FunctionDeclaration;
}

/** Returns `name` for `redis.name` and `server.name`. */
export function getApiField(node: Node | undefined): string | undefined {
  return getField(node, 'redis', 'server');
}

export function findApiCalls(tree: SyntaxTree): ApiCalls {
  const calls: ApiCall[] = [];
  let isComplete = tree.globals.every(
    (node) => !tree.isGlobal(node, 'redis', 'server') || getApiField(tree.getParent(node)),
  );
  for (const member of tree.nodes) {
    const field = getApiField(member);
    if (field !== 'call' && field !== 'pcall') continue;
    for (const use of tree.listUses(member)) {
      const node = tree.findCall(use);
      const [name, ...args] = node === undefined ? [] : getArguments(node);
      if (node === undefined) isComplete = false;
      else calls.push({ node, command: name && getString(tree.resolve(name)), args });
    }
  }
  return { calls, isComplete };
}

export function findRegistrations(tree: SyntaxTree): Registration[] {
  return tree.nodes.flatMap((node) => {
    const call = getApiField(node) === 'register_function' ? tree.findCall(node) : undefined;
    let [name, argument]: readonly (Node | undefined)[] = call ? getArguments(call) : [];
    if (name?.type === 'TableConstructorExpression') {
      const fields = name.fields.filter((field) => field.type === 'TableKeyString');
      [name, argument] = ['function_name', 'callback'].map(
        (key) => fields.findLast((field) => field.key.name.toLowerCase() === key)?.value,
      );
    }
    const callback = argument && tree.resolve(argument);
    if (argument === undefined || callback?.type !== 'FunctionDeclaration') return [];
    return { name: getString(name), argument, callback };
  });
}
