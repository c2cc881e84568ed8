import type { PeerCertificate, TLSSocket } from 'node:tls';
import type { ProxyOptions } from '../options/options.ts';

/** Returns the user name in a verified client certificate, or `null` if there is none. See `tls_auth_clients_user`. */
export function findCertificateUser(socket: TLSSocket, options: ProxyOptions): string | null {
  const { tlsAuthClientsUser: field, users } = options;
  if (field === 'off' || !socket.authorized) return null;
  // The object is empty for a resumed session that had no certificate.
  const { subject, subjectaltname = '' }: Partial<PeerCertificate> = socket.getPeerCertificate();
  if (field === 'cn') {
    // A certificate with several common names yields an array.
    return typeof subject?.CN === 'string' ? subject.CN : null;
  }
  // Node.js escapes commas within a name, and then quotes the name as JSON.
  const uris = subjectaltname
    .split(', ')
    .filter((name) => name.startsWith('URI:'))
    .map((name) => name.slice('URI:'.length))
    .map((uri) => (uri.startsWith('"') ? String(JSON.parse(uri)) : uri));
  // Of several URIs, prefer one that names an enabled user.
  return uris.find((uri) => users.get(uri)?.acl.isEnabled === true) ?? uris[0] ?? null;
}
