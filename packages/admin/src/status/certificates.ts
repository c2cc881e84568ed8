import type { Snapshot } from './snapshot.ts';

/** The expiry of the TLS certificate of one process, or of one of its CAs if that is earlier. */
export interface CertificateStatus {
  readonly kind: 'broker' | 'proxy';
  readonly address: string;
  /** Unix seconds. */
  readonly expiresAt: number;
}

/** Certificates that have expired or will expire within 30 days. */
export interface CertificateWarning {
  readonly code: 'CERTIFICATE_EXPIRES';
  readonly message: string;
}

const DAY_SECONDS = 86_400;
const WARNING_SECONDS = 30 * DAY_SECONDS;

/** Lists the certificates of brokers and proxies, in the order in which they expire. */
export function listCertificates(
  brokers: ReadonlyMap<string, number>,
  { proxies }: Pick<Snapshot, 'proxies'>,
): CertificateStatus[] {
  return [
    ...[...brokers].map(([address, expiresAt]) => ({
      kind: 'broker' as const,
      address,
      expiresAt,
    })),
    ...proxies.flatMap(({ address, certificateExpiresAt: expiresAt }) =>
      expiresAt === null ? [] : [{ kind: 'proxy' as const, address, expiresAt }],
    ),
  ].toSorted((a, b) => a.expiresAt - b.expiresAt);
}

/** Returns at most one warning, because the certificates of a cluster tend to expire together. */
export function findCertificateWarnings(
  certificates: readonly CertificateStatus[],
  nowSeconds: number,
): CertificateWarning[] {
  const [first, ...others] = certificates.filter(
    ({ expiresAt }) => expiresAt - nowSeconds < WARNING_SECONDS,
  );
  if (first === undefined) return [];
  const days = Math.ceil((first.expiresAt - nowSeconds) / DAY_SECONDS);
  const when = days <= 0 ? 'has expired' : `expires within ${days} ${days === 1 ? 'day' : 'days'}`;
  const more = others.length === 0 ? '' : `, and ${others.length} more within 30 days`;
  const message = `the TLS certificate or CA of ${first.kind} ${first.address} ${when}${more}. Replace the files; they are reloaded without a restart`;
  return [{ code: 'CERTIFICATE_EXPIRES', message }];
}
