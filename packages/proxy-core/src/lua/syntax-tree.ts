// Parses Lua 5.1, the language of scripts, and resolves each name to its variable.
import { getOrCreate } from '@undermoon/runtime';
import luaparse, {
  type Expression,
  type FunctionDeclaration,
  type Identifier,
  type Node,
} from 'luaparse';

/** Bounds the work of following variables. Lua itself allows 200 in a function. */
const VISIBLE_MAX = 1000;

/** A local variable or a parameter. */
export interface Variable {
  readonly name: string;
  /** The statement or function that declares it, and its position among the names there. */
  readonly declaration: Node;
  readonly index: number;
  /** The function whose body has it, or `null` at the top level. */
  readonly owner: FunctionDeclaration | null;
  /** All of its mentions but the declaration. */
  readonly uses: Identifier[];
  isAssigned: boolean;
}

export type Call = Extract<Node, { type: `${string}CallExpression` }>;

export class SyntaxTree {
  /** Every node comes before its children. */
  readonly nodes: Node[] = [];
  /** The mentions of global variables. */
  readonly globals: Identifier[] = [];
  readonly #parents = new Map<Node, Node>();
  readonly #variables = new Map<Node, Variable>();
  /** For each name, the variables in scope, the innermost last. `#declared` has their names in order. */
  readonly #visible = new Map<string, Variable[]>();
  readonly #declared: string[] = [];
  #function: FunctionDeclaration | null = null;

  /** Throws a `SyntaxError` for source that is not valid. It must be decoded as Latin-1. */
  constructor(source: string) {
    this.#visit(parse(source));
  }

  getParent(node: Node): Node | undefined {
    return this.#parents.get(node);
  }

  /** Lists the nodes that contain one, from the inside out. */
  *listAncestors(node: Node): Generator<Node> {
    for (let at = this.getParent(node); at !== undefined; at = this.getParent(at)) yield at;
  }

  /** Returns the variable that a name declares or mentions, or `undefined` for a global and any other node. */
  getVariable(node: Node | null | undefined): Variable | undefined {
    return node ? this.#variables.get(node) : undefined;
  }

  isGlobal(node: Node | undefined, ...names: string[]): boolean {
    return node?.type === 'Identifier' && names.includes(node.name) && !this.#variables.has(node);
  }

  /** Follows variables that are never assigned to the expression that has initialized them. */
  resolve(node: Node): Node {
    const variable = this.getVariable(node);
    if (variable === undefined || variable.isAssigned) return node;
    const { declaration, index } = variable;
    if (declaration.type === 'FunctionDeclaration') return index < 0 ? declaration : node;
    const value = declaration.type === 'LocalStatement' ? declaration.init[index] : undefined;
    return value === undefined ? node : this.resolve(value);
  }

  /** Returns the mentions of a value, which are those of its variable if it initializes one that is never assigned. */
  listUses(node: Node): Node[] {
    const parent = this.getParent(node);
    const isNamed = node.type === 'FunctionDeclaration' && node.isLocal;
    const variable = this.getVariable(
      isNamed
        ? node.identifier
        : parent?.type === 'LocalStatement'
          ? parent.variables.find((_, i) => parent.init[i] === node)
          : undefined,
    );
    if (variable === undefined || variable.isAssigned) return [node];
    return variable.uses.flatMap((use) => this.listUses(use));
  }

  /** Checks whether a statement assigns to this variable, field or element. */
  isTarget(node: Node): boolean {
    const parent = this.getParent(node);
    if (parent?.type === 'FunctionDeclaration') return parent.identifier === node;
    return parent?.type === 'AssignmentStatement' && parent.variables.some((each) => each === node);
  }

  /** Returns the call of which a node is the callee. */
  findCall(node: Node): Call | undefined {
    const parent = this.getParent(node);
    return parent !== undefined && isCall(parent) && parent.base === node ? parent : undefined;
  }

  #declare(name: Identifier | string, declaration: Node, index: number): void {
    const text = typeof name === 'string' ? name : name.name;
    const owner = this.#function;
    const variable = { name: text, declaration, index, owner, uses: [], isAssigned: false };
    if (typeof name !== 'string') this.#variables.set(name, variable);
    getOrCreate(this.#visible, text, () => []).push(variable);
    if (this.#declared.push(text) > VISIBLE_MAX) throw new RangeError('too many local variables');
  }

  #visitAll(parent: Node, nodes: readonly (Node | null)[]): void {
    for (const node of nodes) {
      if (node === null) continue;
      this.#parents.set(node, parent);
      this.#visit(node);
    }
  }

  /** @param names The variables that the block starts with. */
  #visitBlock(block: Node, body: readonly Node[], names: readonly (Identifier | string)[]): void {
    const depth = this.#declared.length;
    names.forEach((name, index) => this.#declare(name, block, index));
    this.#visitAll(block, body);
    for (const name of this.#declared.splice(depth)) this.#visible.get(name)?.pop();
  }

  #visitFunction(node: FunctionDeclaration): void {
    const { identifier, parameters, body } = node;
    if (node.isLocal && identifier?.type === 'Identifier') this.#declare(identifier, node, -1);
    else this.#visitAll(node, [identifier]);
    const isMethod = identifier?.type === 'MemberExpression' && identifier.indexer === ':';
    // Lua declares `self` in a method, and `arg` in a function with variable arguments.
    const names = parameters.map((each) => (each.type === 'Identifier' ? each : 'arg'));
    const outer = this.#function;
    this.#function = node;
    this.#visitBlock(node, body, isMethod ? ['self', ...names] : names);
    this.#function = outer;
  }

  #visitName(node: Identifier): void {
    const variable = this.#visible.get(node.name)?.at(-1);
    if (variable === undefined) return void this.globals.push(node);
    this.#variables.set(node, variable);
    variable.uses.push(node);
    variable.isAssigned ||= this.isTarget(node);
  }

  #visit(node: Node): void {
    this.nodes.push(node);
    if (node.type === 'Identifier') this.#visitName(node);
    else if (node.type === 'FunctionDeclaration') this.#visitFunction(node);
    else if (node.type === 'LocalStatement') {
      this.#visitAll(node, node.init);
      node.variables.forEach((name, index) => this.#declare(name, node, index));
    } else if (node.type === 'RepeatStatement')
      this.#visitBlock(node, [...node.body, node.condition], []);
    else {
      this.#visitAll(node, listOperands(node));
      if (node.type === 'ForNumericStatement') this.#visitBlock(node, node.body, [node.variable]);
      else if ('body' in node)
        this.#visitBlock(node, node.body, 'variables' in node ? node.variables : []);
    }
  }
}

function parse(source: string): Node {
  const options = { comments: false, ranges: true, encodingMode: 'pseudo-latin1' } as const;
  try {
    return luaparse.parse(source, { ...options, luaVersion: '5.1' });
  } catch (cause) {
    // The parser fails in other ways too on some invalid source.
    throw new SyntaxError('the script is not valid Lua', { cause });
  }
}

/** Lists the children that are evaluated in a node's own scope. The name of a field is none. */
function listOperands(node: Node): readonly (Node | null)[] {
  if (isCall(node)) return [node.base, ...getArguments(node)];
  if (node.type === 'AssignmentStatement') return [...node.variables, ...node.init];
  if (node.type === 'CallStatement') return [node.expression];
  if (node.type === 'ForGenericStatement') return node.iterators;
  if (node.type === 'ForNumericStatement') return [node.start, node.end, node.step];
  if (node.type === 'IfStatement') return node.clauses;
  if (node.type === 'IndexExpression') return [node.base, node.index];
  if (node.type === 'MemberExpression') return [node.base];
  if (node.type === 'ReturnStatement') return node.arguments;
  if (node.type === 'TableConstructorExpression') return node.fields;
  if (node.type === 'TableKey') return [node.key, node.value];
  if (node.type === 'TableKeyString' || node.type === 'TableValue') return [node.value];
  if (node.type === 'UnaryExpression') return [node.argument];
  if ('left' in node) return [node.left, node.right];
  return 'condition' in node ? [node.condition] : [];
}

export function isCall(node: Node): node is Call {
  return node.type.endsWith('CallExpression');
}

export function getArguments(call: Call): readonly Expression[] {
  if (call.type === 'CallExpression') return call.arguments;
  return [call.type === 'TableCallExpression' ? call.arguments : call.argument];
}

/** Returns the text of a string literal. */
export function getString(node: Node | undefined): string | undefined {
  return node?.type === 'StringLiteral' ? node.value : undefined;
}

/** Returns `name` for `base.name`, if `base` is one of these names. */
export function getField(node: Node | undefined, ...bases: string[]): string | undefined {
  if (node?.type !== 'MemberExpression' || node.indexer !== '.') return undefined;
  const isOfBase = node.base.type === 'Identifier' && bases.includes(node.base.name);
  return isOfBase ? node.identifier.name : undefined;
}

/** Returns the offsets at which a node starts and ends. */
export function getRange(node: Node): readonly number[] {
  return 'range' in node && Array.isArray(node.range) ? node.range.map(Number) : [];
}
