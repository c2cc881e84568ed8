import { open } from 'node:fs/promises';
import { readChanges } from '@undermoon/replication-stream';

/** Appends the changes of a server to a JSON Lines file, and yields each record once it is written. */
export async function* logChanges(url, path, signal) {
  const file = await open(path, 'a+');
  try {
    const from = await recoverPosition(file);
    for await (const change of readChanges(url, { from, signal })) {
      if (change.type === 'disconnected') {
        console.error(`reconnecting: ${change.error.message}`);
        continue;
      }
      // A write and its position share one line, so a crash cannot store one without the other.
      const record = toRecord(change);
      await file.appendFile(`${JSON.stringify(record)}\n`);
      yield record;
    }
  } finally {
    await file.close();
  }
}

/** Drops a half-written last line. There is no position in an empty log or within a snapshot. */
async function recoverPosition(file) {
  const log = await file.readFile();
  const end = log.lastIndexOf('\n') + 1;
  await file.truncate(end);
  if (end === 0) return null;
  return JSON.parse(log.subarray(log.lastIndexOf('\n', end - 2) + 1, end)).position;
}

function toRecord({ type, position, database, key, kind, value, commands }) {
  if (type === 'key') return { type, database, key: `${key}`, kind, value: value?.toString() };
  if (type !== 'write') return { type, position };
  const toText = (command) => ({ ...command, args: command.args.map(String) });
  return { type, commands: commands.map(toText), position };
}
