// Proves from its source that a script uses no other keys than the declared ones. In doubt, there is no proof. This
// catches mistakes; it is not a security boundary.
import { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  COMMAND_KEY_FINDER,
  FIRST_KEY,
  KEY_FINDER,
  KEY_STEP,
  LAST_KEY,
  lookupCommand,
  singleKeyIndex,
} from '@undermoon/commands';
import type { FunctionDeclaration, Node } from 'luaparse';
import { type ApiCall, type ApiCalls, findRegistrations, getApiField } from './api-calls.ts';
import {
  type Call,
  getArguments,
  getField,
  isCall,
  type SyntaxTree,
  type Variable,
} from './syntax-tree.ts';

/** The globals that lead to the global table. */
const BACK_DOORS = new Set('_G load loadstring getfenv setfenv getmetatable debug'.split(' '));
/** These change no table, and call no function of a library. */
const BUILT_INS = 'ipairs pairs tonumber tostring type unpack'.split(' ');
/** These functions of `table` call their second argument. */
const TAKES_CALLBACK = new Set<string | undefined>(['foreach', 'foreachi', 'sort']);

export function provesScript(tree: SyntaxTree, api: ApiCalls): boolean {
  const tables = tree.globals.filter(({ name }) => name === 'KEYS');
  return api.isComplete && new Proof(tree, tables).covers(api.calls);
}

/** Like `provesScript`, for all functions of a library. Each gets its keys as the first argument. */
export function provesLibrary(tree: SyntaxTree, api: ApiCalls): boolean {
  return api.isComplete && new Proof(tree, listKeyTables(tree)).covers(api.calls);
}

/** Like `provesLibrary`, for one function that calls no other of its library. */
export function provesFunction(tree: SyntaxTree, api: ApiCalls, name: string): boolean {
  const callback = findRegistrations(tree).find((each) => each.name === name)?.callback;
  const isInside = (node: Node): boolean =>
    tree.listAncestors(node).some((each) => each === callback);
  const calls = api.calls.filter(({ node }) => isInside(node));
  const known = new Set<Node>(calls.map(({ node }) => node));
  const isBuiltIn = (call: Call): boolean => {
    const [, second] = getArguments(call);
    if (TAKES_CALLBACK.has(getField(call.base, 'table')))
      return second === undefined || second.type === 'FunctionDeclaration';
    return (
      tree.isGlobal(call.base, ...BUILT_INS) ||
      (getField(call.base, 'math', 'table') ?? getApiField(call.base)) !== undefined
    );
  };
  const isClosed = tree.nodes.every(
    (node) => !isCall(node) || known.has(node) || isBuiltIn(node) || !isInside(node),
  );
  const tables = listKeyTables(tree).filter(isInside);
  return callback !== undefined && isClosed && new Proof(tree, tables).covers(calls);
}

/** Lists the mentions of the first parameter of each function that only the server calls. */
function listKeyTables(tree: SyntaxTree): Node[] {
  // A metamethod could capture a callback on its way to being registered, and call it with other keys.
  if (tree.globals.some(({ name }) => name === 'setmetatable')) return [];
  const registrations = findRegistrations(tree);
  const passed = new Set(registrations.map(({ argument }) => argument));
  return registrations.flatMap(({ callback }) => {
    const keys = tree.getVariable(callback.parameters[0]);
    const isPrivate = tree.listUses(callback).every((use) => passed.has(use));
    return isPrivate && keys?.isAssigned === false ? keys.uses : [];
  });
}

class Proof {
  readonly #tree: SyntaxTree;
  /** The mentions of the table of declared keys. */
  readonly #tables: ReadonlySet<Node>;
  readonly #isKeyByVariable = new Map<Variable, boolean>();

  constructor(tree: SyntaxTree, tables: readonly Node[]) {
    this.#tree = tree;
    this.#tables = new Set(tables.flatMap((node) => tree.listUses(node)));
  }

  covers(calls: readonly ApiCall[]): boolean {
    return (
      !this.#tree.globals.some(({ name }) => BACK_DOORS.has(name)) &&
      this.#tables.values().every((table) => this.#isOnlyRead(table)) &&
      calls.every((call) => this.#namesOnlyKeys(call))
    );
  }

  #isOnlyRead(table: Node): boolean {
    const parent = this.#tree.getParent(table);
    if (parent?.type === 'IndexExpression') return !this.#tree.isTarget(parent);
    return parent?.type === 'UnaryExpression' || this.#passesTable(parent, ...BUILT_INS);
  }

  /** Checks whether a node calls one of these functions with the declared keys. */
  #passesTable(node: Node | undefined, ...functions: string[]): boolean {
    if (node === undefined || !isCall(node) || !this.#tree.isGlobal(node.base, ...functions))
      return false;
    const [first] = getArguments(node);
    // `ipairs` and `pairs` return the table, which only a loop hides.
    const isHidden =
      !this.#tree.isGlobal(node.base, 'ipairs', 'pairs') ||
      this.#tree.getParent(node)?.type === 'ForGenericStatement';
    return first !== undefined && this.#tables.has(first) && isHidden;
  }

  #namesOnlyKeys({ command = '', args }: ApiCall): boolean {
    const id = lookupCommand(Buffer.from(command, 'latin1'), 0, command.length);
    if (id === COMMAND_ID.TIME) return true;
    if (id < 0) return false;
    const isKeyAt = (index: number): boolean => this.#isKeyAt(args, index);
    if (singleKeyIndex(id) === 1) return isKeyAt(0);
    const finder = COMMAND_KEY_FINDER[id];
    const isListed = finder === KEY_FINDER.FIXED || finder === KEY_FINDER.RANGE;
    // COPY can name another database.
    if (!isListed || FIRST_KEY[id] !== 1 || id === COMMAND_ID.COPY) return false;
    if (LAST_KEY[id] === 2) return isKeyAt(0) && isKeyAt(1);
    const last = args.at(-1);
    const isOpen = last !== undefined && isMultiple(last) && !this.#passesTable(last, 'unpack');
    if (LAST_KEY[id] !== -1 || isOpen) return false;
    return args.every((_, i) => i % (KEY_STEP[id] ?? 1) !== 0 || isKeyAt(i));
  }

  /** Checks a value of a list of expressions, whose last one may yield several. */
  #isKeyAt(values: readonly Node[], index: number): boolean {
    const last = values.length - 1;
    if (index >= last && this.#passesTable(values[last], 'unpack')) return true;
    const value = values[index];
    if (value?.type === 'IndexExpression') return this.#tables.has(value.base);
    const variable = this.#tree.getVariable(value);
    if (variable === undefined) return false;
    // A function that passes a parameter to itself has no proof.
    if (!this.#isKeyByVariable.has(variable))
      this.#isKeyByVariable.set(variable, false).set(variable, this.#holdsKey(variable));
    return this.#isKeyByVariable.get(variable) === true;
  }

  #holdsKey({ declaration, index, isAssigned }: Variable): boolean {
    if (isAssigned) return false;
    if (declaration.type === 'LocalStatement') return this.#isKeyAt(declaration.init, index);
    if (declaration.type === 'FunctionDeclaration') return this.#getsKeys(declaration, index);
    if (declaration.type !== 'ForGenericStatement' || index !== 1) return false;
    const { iterators } = declaration;
    return iterators.length === 1 && this.#passesTable(iterators[0], 'ipairs', 'pairs');
  }

  /** Checks whether every call of a function is known, and passes a key at this position. */
  #getsKeys(declaration: FunctionDeclaration, index: number): boolean {
    if (declaration.parameters[index]?.type !== 'Identifier') return false;
    return this.#tree.listUses(declaration).every((use) => {
      const call = this.#tree.findCall(use);
      return call !== undefined && this.#isKeyAt(getArguments(call), index);
    });
  }
}

function isMultiple(node: Node): boolean {
  return isCall(node) || node.type === 'VarargLiteral';
}
