// Preloaded into the processes that tests start. undermoon's programs live for seconds there, so V8's optimizing
// compilers would take about a third of their CPU time without paying it back. Imports and backups are exceptions.
const [, file = '', command] = process.argv;
if (/undermoon[\w-]*\/dist\/cli\.js$/.test(file) && !['import', 'backup'].includes(command)) {
  const { setFlagsFromString } = process.getBuiltinModule('node:v8');
  setFlagsFromString('--no-opt');
  setFlagsFromString('--liftoff-only');
}
