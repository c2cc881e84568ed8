// Sources are not published, so packed manifests lose the export condition that points to them.
const SOURCE_CONDITION = '@undermoon/source';

function beforePacking(manifest) {
  for (const [subpath, target] of Object.entries(manifest.exports ?? {})) {
    if (typeof target === 'string') continue;
    delete target[SOURCE_CONDITION];
    if (Object.keys(target).length === 0) delete manifest.exports[subpath];
  }
  return manifest;
}

module.exports = { hooks: { beforePacking } };
