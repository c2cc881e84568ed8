// Preloaded into the processes that tests start. undermoon's programs live for seconds there, so V8's optimizing
// compilers would take about a third of their CPU time without paying it back. Imports and backups are exceptions.
const [, file = '', command] = process.argv;
if (/undermoon[\w-]*\/dist\/cli\.js$/.test(file)) {
  const { setFlagsFromString } = process.getBuiltinModule('node:v8');
  if (!['import', 'backup'].includes(command)) setFlagsFromString('--no-opt');
  setFlagsFromString('--liftoff-only');
  // Most objects of the start-up stay alive, and a young generation that grows slowly copies them again and again.
  setFlagsFromString('--semi-space-growth-factor=16');
  setFlagsFromString('--no-parallel-scavenge');
}
