import type { MonitorHost } from '@undermoon/broker-api';
import type { ServerContext } from './route-definition.ts';

type Sources = Pick<ServerContext, 'runner' | 'reporters' | 'recovery' | 'links' | 'memberWatch'>;

/** Implements `MonitorHost.getRevision`. */
export function createRevisionCounter(sources: Sources): MonitorHost['getRevision'] {
  const { runner, reporters, recovery, links, memberWatch } = sources;
  let last = { state: runner.state, summary: '', revision: 0 };
  return () => {
    if (!runner.isWriter) return null;
    const { state } = runner;
    const summary = JSON.stringify([
      runner.saveFailure?.message,
      reporters.listActive(),
      reporters.listSuspended(),
      recovery.differences,
      links.getFindings(),
      memberWatch.members,
    ]);
    if (state !== last.state || summary !== last.summary)
      last = { state, summary, revision: last.revision + 1 };
    return last.revision;
  };
}
