import type { MonitorHost } from '@undermoon/broker-api';
import type { LinkSurvey } from '../surveys/link-survey.ts';
import type { MemberWatch } from '../surveys/member-watch.ts';
import type { ReporterRegistry } from '../surveys/reporter-registry.ts';
import type { RoleRecovery } from '../jobs/role-recovery.ts';
import type { StoreRunner } from '../store/store-runner.ts';

interface Sources {
  readonly runner: StoreRunner;
  readonly reporters: ReporterRegistry;
  readonly recovery: RoleRecovery;
  readonly links: LinkSurvey;
  readonly memberWatch: MemberWatch;
}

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
