// Plants one incident at a time, and handles it as an operator on call would. See "Incident drill" in ../README.md.
import { findEtcd } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CLIENT_INCIDENTS } from './drill/client-incidents.ts';
import { send } from './drill/clients.ts';
import { CONTROL_PLANE_INCIDENTS } from './drill/control-plane-incidents.ts';
import type { Incident } from './drill/incident.ts';
import { OnCall, startQuietSite } from './drill/on-call.ts';
import { Screenshots } from './drill/screenshots.ts';
import { SERVER_INCIDENTS } from './drill/server-incidents.ts';
import { KEY, Site } from './drill/site.ts';

const SCREENSHOTS = process.env['DRILL_SCREENSHOTS'];

/** Shared by the incidents, until one leaves it in an unknown state. */
let shared: Site | null = null;
let screenshots: Screenshots | null = null;

beforeAll(async () => {
  if (SCREENSHOTS) screenshots = await Screenshots.start(SCREENSHOTS);
});
afterAll(() => Promise.all([shared?.stop(), screenshots?.stop()]));

async function runIncident(site: Site, incident: Incident): Promise<void> {
  const onCall = new OnCall(site, async (view) => {
    await screenshots?.capture(site, incident.name, view);
  });
  try {
    await incident.run({ site, onCall, ...(await site.locate()) });
    await onCall.expectResolved();
    await send(site, 'SET', KEY, 'served');
    await site.restoreHosts();
    await onCall.waitUntilQuiet();
  } finally {
    const events = await onCall.listEvents().catch(() => []);
    console.info(events.map(({ severity, message }) => `${severity}: ${message}`).join('\n'));
  }
}

for (const incident of [...CONTROL_PLANE_INCIDENTS, ...CLIENT_INCIDENTS, ...SERVER_INCIDENTS]) {
  const skip = findEtcd() === null || incident.isSkipped === true;
  it(`${incident.name}: ${incident.title}`, { skip, timeout: 600_000 }, async () => {
    expect.hasAssertions();
    const isNew = shared === null;
    const site = (shared ??= new Site());
    try {
      if (isNew) await startQuietSite(site);
      await runIncident(site, incident);
    } catch (error) {
      console.error(site.formatLogTails());
      shared = null;
      await site.stop();
      throw error;
    }
    // The incidents need two spares, and replacing a single server turns one into a member.
    if ((await site.locate()).spares.length < 2) {
      shared = null;
      await site.stop();
    }
  });
}
