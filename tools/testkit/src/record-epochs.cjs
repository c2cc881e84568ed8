// Preloaded into tests and the processes that they start. See epoch-guard.ts.
const { subscribe } = process.getBuiltinModule('node:diagnostics_channel');

subscribe('undermoon:broker:epoch-decreased', ({ before, now }) => {
  const { appendFileSync } = process.getBuiltinModule('node:fs');
  const line = `the epoch of a broker (process ${process.pid}) decreased from ${before} to ${now}\n`;
  appendFileSync(process.env.TEST_EPOCH_REPORT, line);
});
