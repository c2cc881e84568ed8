import ts from 'typescript';

/** Parses a file with parent pointers and without module resolution. */
export function parseTypeScript(path: string, source: string): ts.SourceFile {
  return ts.createSourceFile(path, source, ts.ScriptTarget.Latest, true, ts.ScriptKind.TS);
}

/** Returns the 1-based line of a node's first token. */
export function getLine(node: ts.Node): number {
  const file = node.getSourceFile();
  return file.getLineAndCharacterOfPosition(node.getStart(file)).line + 1;
}

/** Calls `visit` for every node under `root`, parents before children. */
export function walk(root: ts.Node, visit: (node: ts.Node) => void): void {
  root.forEachChild((child) => {
    visit(child);
    walk(child, visit);
  });
}
