import { LINK_REPORT_CODEC, LINK_TARGETS_CODEC } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { fromJsonCodec, listOf, orNull } from '../payloads/codecs.ts';
import { nodeAddressSchema } from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { defineRoutes } from './route.ts';

/** The most proxies that check the links of one `checkLinks` request. */
export const LINK_SOURCES_MAX = 8;

/** A clock counts as wrong from this offset on. */
export const CLOCK_OFFSET_MS_MIN = 2000;

const linkReportSchema = fromJsonCodec(LINK_REPORT_CODEC);

const clockOffsetSchema = wireObject({
  kind: z.enum(['proxy', 'redis', 'coordinator', 'broker']),
  /** The address of a proxy, a Redis server or a broker, or the reporter ID of a coordinator. */
  name: z.string(),
  /** How far it is ahead of the median of all proxies, coordinators and brokers. Negative if it is behind. */
  offsetMs: z.number(),
});

/** A component whose clock is wrong by two seconds or more. */
export interface ClockOffset extends z.output<typeof clockOffsetSchema> {}

export const linkFindingsSchema = wireObject({
  /** The components that must be upgraded or have broken links, including links to components that are down. */
  reports: z.array(linkReportSchema),
  clocks: listOf<ClockOffset>(clockOffsetSchema),
  /** The Redis servers whose disk is full or nearly so. Absent if none is known. */
  fullDisks: z.array(z.string()).optional(),
});

/** The broken links, the wrong clocks and the full disks of an installation. */
export interface LinkFindings extends z.output<typeof linkFindingsSchema> {}

/** Routes for checking the links between components, and their clocks. */
export const LINK_ROUTES = defineRoutes('failures', {
  clock: {
    method: 'GET',
    path: '/api/v3/clock',
    role: 'public',
    summary: "Returns this broker's time in Unix milliseconds, and whether it is the leader.",
    response: wireObject({ time: z.number(), isLeader: z.boolean() }),
  },
  reportLinks: {
    method: 'POST',
    path: '/api/v3/links',
    role: 'admin',
    summary:
      "Reports the broken links of a coordinator or a broker, and how far its clock is ahead of the leader's. The report expires after 15 seconds.",
    body: wireObject({ report: linkReportSchema, clockOffsetMs: z.number() }),
    isMutation: false,
  },
  checkLinks: {
    method: 'POST',
    path: '/api/v3/links/check',
    role: 'admin',
    summary:
      'Has the broker and some proxies connect to the targets now, and returns the links that are broken. Proxies that do not reply are skipped.',
    body: wireObject({
      targets: fromJsonCodec(LINK_TARGETS_CODEC),
      /** The proxies that connect. By default, registered ones on different hosts. */
      sources: orNull(z.array(nodeAddressSchema).max(LINK_SOURCES_MAX).nullable()),
    }),
    response: wireObject({
      reports: z.array(linkReportSchema),
      /** The proxies that have checked: how far their clocks are ahead of the broker's, and the standalone port that they share. */
      proxies: z.array(
        wireObject({
          name: z.string(),
          clockOffsetMs: z.number(),
          standaloneAddress: z.string().nullable(),
        }),
      ),
    }),
    isMutation: false,
  },
});
