import { z } from 'zod';

/** The query of the service discovery route. */
export interface ScrapeTargetsQuery {
  /** The metrics port of the proxies that were registered without a metrics address. If unset, they are omitted. */
  readonly port?: number | undefined;
}

/** One proxy in the format of Prometheus' HTTP service discovery. */
export interface ScrapeTarget {
  /** The address of its metrics port. */
  readonly targets: readonly string[];
  /** `__meta_undermoon_` followed by `proxy`, `cluster`, `host`, `zone` and `state`. */
  readonly labels: Readonly<Record<string, string>>;
}

/** Parses the `port` query parameter. */
export const scrapeTargetsQuerySchema: z.ZodType<ScrapeTargetsQuery> = z.object({
  port: z
    .string()
    .regex(/^\d{1,5}$/, 'expected a port')
    .transform(Number)
    .refine((port) => port >= 1 && port <= 65_535, 'expected a port')
    .optional(),
});

export const scrapeTargetsSchema: z.ZodType<readonly ScrapeTarget[]> = z.array(
  z.object({ targets: z.array(z.string()), labels: z.record(z.string(), z.string()) }),
);
