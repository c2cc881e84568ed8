import ts from 'typescript';

/**
 * Returns the documentation of an entry of an option table, or `null` if the node is something else. It reads both
 * source and declarations, in which a table that is `as const` has its values as literal types.
 * @param {ts.Node} node
 * @returns {string | null}
 */
export function describeOption(node) {
  const fields = readProperties(getValue(node));
  const [doc, libraryDoc, unit, unset] = ['doc', 'libraryDoc', 'unit', 'unset'].map((name) =>
    readString(fields.get(name)),
  );
  const literal = fields
    .get('default')
    ?.getText()
    .replace(/^readonly /, '');
  if (doc === undefined || literal === undefined || !fields.has('type')) return null;
  const value = unset ?? `\`${literal}\`${unit === undefined ? '' : ` (${unit})`}`;
  let text = [doc, libraryDoc, `Default: ${value}.`].filter(Boolean).join(' ');
  // Descriptions refer to settings, but the reader of a tooltip writes options.
  for (const [option, entry] of readProperties(node.parent)) {
    const snakeCase = option.replaceAll(/[A-Z]/g, '_$&').toLowerCase();
    const setting = readString(readProperties(entry).get('setting')) ?? snakeCase;
    text = text.replaceAll(`\`${setting}\``, `\`${option}\``);
  }
  return text;
}

/** @param {ts.Node} node */
function getValue(node) {
  if (ts.isPropertySignature(node)) return node.type;
  return ts.isPropertyAssignment(node) ? node.initializer : undefined;
}

/** @param {ts.Node | undefined} object */
function readProperties(object) {
  /** @type {Map<string, ts.Node | undefined>} */
  const properties = new Map();
  object?.forEachChild((child) => {
    if (!ts.isPropertySignature(child) && !ts.isPropertyAssignment(child)) return;
    properties.set(child.name.getText(), getValue(child));
  });
  return properties;
}

/** @param {ts.Node | undefined} node */
function readString(node) {
  const literal = node !== undefined && ts.isLiteralTypeNode(node) ? node.literal : node;
  return literal !== undefined && ts.isStringLiteralLike(literal) ? literal.text : undefined;
}
