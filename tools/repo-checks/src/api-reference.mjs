// Generates docs/api from the doc comments, one page per entry point of each package. Fails if an export has no
// comment, if a public signature uses a type that is not exported, or if a {@link} is dead.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { Application, Comment } from 'typedoc';
import { describeOption } from './option-docs.mjs';

const root = path.join(import.meta.dirname, '../../..');

/** The import specifier of each public entry point, by source file. @type {Map<string, string>} */
const entryPoints = new Map();
/** @type {string[]} */
const packageNames = [];
for (const folder of readdirSync(path.join(root, 'packages'))) {
  const directory = path.join(root, 'packages', folder);
  const { name, exports } = JSON.parse(readFileSync(path.join(directory, 'package.json'), 'utf8'));
  packageNames.push(name);
  for (const [subpath, target] of Object.entries(exports)) {
    // Subpaths without declarations exist only for the tools of this repository.
    if (target.types === undefined || subpath.startsWith('./internal')) continue;
    entryPoints.set(path.join(directory, target['@undermoon/source']), name + subpath.slice(1));
  }
}

/** @type {import('typedoc').TypeDocOptions & import('typedoc-plugin-markdown').PluginOptions} */
const options = {
  name: 'API reference',
  entryPoints: [...entryPoints.keys()],
  tsconfig: path.join(root, 'tsconfig.api.json'),
  out: path.join(root, 'docs/api'),
  plugin: ['typedoc-plugin-markdown'],
  router: 'module',
  readme: 'none',
  entryFileName: 'index',
  flattenOutputFiles: true,
  logLevel: 'Warn',
  // `pnpm typecheck` does this faster.
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  hideBreadcrumbs: true,
  hidePageHeader: true,
  useCodeBlocks: true,
  parametersFormat: 'table',
  interfacePropertiesFormat: 'table',
  classPropertiesFormat: 'table',
  typeAliasPropertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  tableColumnSettings: { hideInherited: true, hideOverrides: true, hideModifiers: true },
  groupOrder: ['Functions', 'Classes', 'Interfaces', 'Type Aliases', '*'],
  validation: { notExported: true, notDocumented: true, invalidLink: true },
  requiredToBeDocumented: ['Function', 'Class', 'Interface', 'TypeAlias', 'Variable'],
  packagesRequiringDocumentation: packageNames,
};

const app = await Application.bootstrapWithPlugins(options);
app.converter.on('createDeclaration', (context, reflection) => {
  if (!reflection.parent?.isProject()) return;
  const file = context.getSymbolFromReflection(reflection)?.declarations?.[0]?.getSourceFile();
  reflection.name = entryPoints.get(path.resolve(file?.fileName ?? '')) ?? reflection.name;
});
app.converter.on('createDeclaration', (context, reflection) => {
  const node = context.getSymbolFromReflection(reflection)?.declarations?.[0];
  const text = node === undefined ? null : describeOption(node);
  if (text !== null) reflection.comment = new Comment([{ kind: 'text', text }]);
});
// An interface that is inferred from a schema or an option table is shown with its fields, but without `extends`.
app.converter.on('resolveBegin', (context) => {
  for (const reflection of Object.values(context.project.reflections)) {
    if (!reflection.isDeclaration()) continue;
    const [base] = reflection.extendedTypes ?? [];
    const isInferred =
      base?.type === 'reference' &&
      /^(?:output|RequestValue|OptionInput)$/.test(base.name.replace('z.', ''));
    if (isInferred) delete reflection.extendedTypes;
  }
});
const project = await app.convert();
if (project !== undefined) {
  // TypeDoc reports missing exports only for the project's own package, so each package takes that role once.
  for (const packageName of packageNames) {
    project.packageName = packageName;
    app.validate(project);
    app.options.setValue('validation', { notDocumented: false, invalidLink: false });
  }
  await app.generateOutputs(project);
}
if (project === undefined || app.logger.hasErrors() || app.logger.hasWarnings()) process.exit(1);
