import { ReplicaSession } from '../src/core/replica-session.ts';
import type { InputBuffer } from '../src/core/input-buffer.ts';
import { resolveOptions, type ReplicationStreamOptions } from '../src/options.ts';

export interface Transcript {
  /** The handler calls, as text. */
  readonly events: readonly string[];
  /** The bytes sent to the server. */
  readonly sent: string;
}

/** Feeds chunks of server output to a session without a connection. Errors from the session propagate. */
export function recordTranscript(
  chunks: readonly Buffer[],
  options: ReplicationStreamOptions = {},
  memory?: InputBuffer,
): Transcript {
  const events: string[] = [];
  let sent = '';
  const resolved = resolveOptions({
    onStart: ({ offset, isSnapshot }) => events.push(`${isSnapshot ? 'all' : 'on'} from ${offset}`),
    onField: (name, value) => events.push(`${name}=${value}`),
    onEntry: (entry) => events.push(`${entry.kind} ${entry.key().toString('latin1')}`),
    onSnapshotEnd: () => events.push('end of the snapshot'),
    onCommand: (command) => {
      const { kind, offset, database } = command;
      events.push(`${offset} ${database} ${kind} ${command.args().join(' ')}`);
    },
    ...options,
  });
  if (memory) memory.start = memory.end;
  const send = (bytes: Uint8Array): void => {
    sent += Buffer.from(bytes).toString('latin1');
  };
  const session = new ReplicaSession(resolved, send, memory);
  session.sendHandshake();
  for (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) at += session.input.append(chunk, at);
    session.read();
  }
  return { events, sent };
}
