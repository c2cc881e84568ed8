// Sources are not published, so packed manifests lose the export condition that points to them.
const SOURCE_CONDITION = '@undermoon/source';
const OWN_PACKAGE = /^(?:@undermoon\/|undermoon(?:-|$))/;

/** The root's manifest is written for npm, which installs it from a git URL. See tools/release/README.md. */
function readPackage(manifest) {
  if (manifest.name !== 'undermoon-repo') return manifest;
  const names = Object.keys(manifest.devDependencies);
  const devDependencies = Object.fromEntries(names.map((name) => [name, 'catalog:']));
  return { ...manifest, dependencies: {}, devDependencies };
}

function beforePacking(manifest) {
  // Nothing is bundled. It makes `pnpm add <git URL>#path:…` reach `prepack`, which says what to do, before it fails on `catalog:`.
  delete manifest.bundleDependencies;
  for (const [subpath, target] of Object.entries(manifest.exports ?? {})) {
    if (typeof target === 'string') continue;
    delete target[SOURCE_CONDITION];
    if (Object.keys(target).length === 0) delete manifest.exports[subpath];
  }
  const { UNDERMOON_TARBALL_FOLDER: folder, UNDERMOON_TARBALL_SERVER: server } = process.env;
  if (folder) linkTarballs(manifest, folder, server);
  return manifest;
}

/** For `npm run tarballs`: the packages depend on each other's files, so that one can be installed without a registry. */
function linkTarballs(manifest, folder, server) {
  const { dependencies = {}, version } = manifest;
  const locate = (name) =>
    `file:${folder}/${name.replace('@', '').replace('/', '-')}-${version}.tgz`;
  for (const name of Object.keys(dependencies))
    if (OWN_PACKAGE.test(name)) dependencies[name] = locate(name);
  // The packages that start a cluster also need its server.
  if (server && 'undermoon-proxy' in dependencies)
    manifest.optionalDependencies = { ...manifest.optionalDependencies, [server]: locate(server) };
}

module.exports = { hooks: { readPackage, beforePacking } };
