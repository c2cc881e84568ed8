import { Buffer } from 'node:buffer';
import { BACKSLASH, matchesGlob, OPEN_BRACKET, QUESTION_MARK, STAR } from './glob.ts';

/**
 * For each access that a pattern can grant, the needs that it satisfies, as the bits `1 << need`. As in Redis, a
 * command that reads and writes a key needs one pattern that grants both.
 */
const SATISFIED_NEEDS: readonly number[] = [0b0001, 0b0011, 0b0101, 0b1111];

// The fields of a node in `PatternSet.#nodes`. They are followed by the offsets of its children, or 0 for none.
/** The needs satisfied by patterns that end here. */
const EXACT = 0;
/** The needs satisfied by patterns that end here with a `*`, or HAS_GLOBS. */
const PREFIX = 1;
const LOWEST_BYTE = 2;
const CHILD_COUNT = 3;
const CHILDREN = 4;
const HAS_GLOBS = 0b1_0000;

interface Glob {
  /** The rest of a pattern, from its first wildcard on. */
  readonly pattern: Uint8Array;
  readonly needs: number;
}

interface TreeNode {
  exact: number;
  prefix: number;
  readonly globs: Glob[];
  readonly children: Map<number, TreeNode>;
}

/**
 * Glob patterns in a byte trie of their literal prefixes. Matching visits each byte of a name once, however many
 * literal and `prefix*` patterns there are. Other patterns are tried only if their literal prefix matches.
 */
export class PatternSet {
  readonly #nodes: Int32Array;
  /** By node offset. */
  readonly #globs = new Map<number, readonly Glob[]>();

  /**
   * @param patterns Each pattern with the access that it grants.
   * @param isLiteral Treats wildcards as ordinary characters.
   */
  constructor(patterns: Iterable<readonly [string, number]>, isLiteral = false) {
    const root = createNode();
    for (const [text, access] of patterns) {
      insert(root, Buffer.from(text), SATISFIED_NEEDS[access]!, isLiteral);
    }
    const nodes: number[] = [];
    this.#flatten(root, nodes);
    this.#nodes = Int32Array.from(nodes);
  }

  /** Checks whether a pattern that grants the access `need` matches `bytes[start, end)`. */
  matches(need: number, bytes: Uint8Array, start: number, end: number): boolean {
    const nodes = this.#nodes;
    const bit = 1 << need;
    // In Redis, not even `*` matches an empty name.
    if (start === end) return (nodes[EXACT]! & bit) !== 0;
    let node = 0;
    for (let i = start; ; i++) {
      const prefix = nodes[node + PREFIX]!;
      if ((prefix & bit) !== 0) return true;
      if (prefix >= HAS_GLOBS && this.#matchesGlobs(node, bit, bytes, i, end)) return true;
      if (i === end) return (nodes[node + EXACT]! & bit) !== 0;
      const child = bytes[i]! - nodes[node + LOWEST_BYTE]!;
      if (child < 0 || child >= nodes[node + CHILD_COUNT]!) return false;
      node = nodes[node + CHILDREN + child]!;
      if (node === 0) return false;
    }
  }

  /** Checks whether a `literal*` pattern that grants the access `need` matches every name with this prefix. */
  coversPrefix(need: number, prefix: Uint8Array): boolean {
    const nodes = this.#nodes;
    let node = 0;
    for (let i = 0; (nodes[node + PREFIX]! & (1 << need)) === 0; i++) {
      const child = i < prefix.length ? prefix[i]! - nodes[node + LOWEST_BYTE]! : -1;
      if (child < 0 || child >= nodes[node + CHILD_COUNT]!) return false;
      node = nodes[node + CHILDREN + child]!;
      if (node === 0) return false;
    }
    return true;
  }

  #matchesGlobs(node: number, bit: number, bytes: Uint8Array, start: number, end: number): boolean {
    const globs = this.#globs.get(node)!;
    for (let i = 0; i < globs.length; i++) {
      const { needs, pattern } = globs[i]!;
      if ((needs & bit) !== 0 && matchesGlob(pattern, bytes, start, end)) return true;
    }
    return false;
  }

  // Cold path: appends a node and its descendants, and returns its offset.
  #flatten({ exact, prefix, globs, children }: TreeNode, nodes: number[]): number {
    const offset = nodes.length;
    const lowest = Math.min(255, ...children.keys());
    const count = Math.max(lowest - 1, ...children.keys()) - lowest + 1;
    nodes.push(exact, globs.length > 0 ? prefix | HAS_GLOBS : prefix, lowest, count);
    for (let i = 0; i < count; i++) nodes.push(0);
    if (globs.length > 0) this.#globs.set(offset, globs);
    for (const [byte, child] of children) {
      nodes[offset + CHILDREN + byte - lowest] = this.#flatten(child, nodes);
    }
    return offset;
  }
}

// Cold path: runs when a user is compiled.
function createNode(): TreeNode {
  return { exact: 0, prefix: 0, globs: [], children: new Map() };
}

// Cold path: runs when a user is compiled.
function insert(root: TreeNode, pattern: Uint8Array, needs: number, isLiteral: boolean): void {
  let node = root;
  let at = 0;
  for (; at < pattern.length; at++) {
    if (!isLiteral && isSpecial(pattern[at]!)) break;
    const child = node.children.get(pattern[at]!) ?? createNode();
    node.children.set(pattern[at]!, child);
    node = child;
  }
  if (at === pattern.length) node.exact |= needs;
  else if (at === pattern.length - 1 && pattern[at] === STAR) node.prefix |= needs;
  else node.globs.push({ pattern: Uint8Array.from(pattern.subarray(at)), needs });
}

function isSpecial(byte: number): boolean {
  return byte === STAR || byte === QUESTION_MARK || byte === OPEN_BRACKET || byte === BACKSLASH;
}
