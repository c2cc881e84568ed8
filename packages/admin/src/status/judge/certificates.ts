import { createFinding, type Finding } from '../problem.ts';
import type { CertificateStatus, Snapshot } from '../snapshot.ts';

const DAY_SECONDS = 86_400;
const WARNING_SECONDS = 30 * DAY_SECONDS;

/** Lists the certificates of brokers and proxies, in the order in which they expire. */
export function listCertificates({ deployment, proxies }: Snapshot): CertificateStatus[] {
  return [
    ...(deployment?.certificates ?? []),
    ...proxies.flatMap(({ address, certificateExpiresAt: expiresAt }) =>
      expiresAt === null ? [] : [{ kind: 'proxy' as const, address, expiresAt }],
    ),
  ].toSorted((a, b) => a.expiresAt - b.expiresAt);
}

/** Returns at most one warning, because the certificates of a cluster tend to expire together. */
export function findCertificateWarnings(
  certificates: readonly CertificateStatus[],
  nowSeconds: number,
): Finding[] {
  const [first, ...others] = certificates.filter(
    ({ expiresAt }) => expiresAt - nowSeconds < WARNING_SECONDS,
  );
  if (first === undefined) return [];
  const days = Math.ceil((first.expiresAt - nowSeconds) / DAY_SECONDS);
  const when = days <= 0 ? 'has expired' : `expires within ${days} ${days === 1 ? 'day' : 'days'}`;
  const more = others.length === 0 ? '' : `, and ${others.length} more within 30 days`;
  const message = `the TLS certificate or CA of ${first.kind} ${first.address} ${when}${more}`;
  const severity = days <= 0 ? 'critical' : 'warning';
  return [createFinding('CERTIFICATE_EXPIRES', severity, first.address, { message })];
}
