// OpenSSL reports the same problem with different codes across versions, and some callers keep only the message.
const EXPLANATIONS: readonly (readonly [RegExp, string])[] = [
  [
    /alert certificate required/,
    'the server requires a client certificate; set tls_cert_file and tls_key_file to one that allows clientAuth',
  ],
  [
    /alert (unknown ca|bad certificate|certificate (expired|unknown))/,
    "the server rejected the client certificate; set tls_cert_file to a valid one from a CA in the server's tls_ca_file",
  ],
  [/certificate has expired/, "the server's certificate or its CA has expired; renew it"],
  [
    /certificate is not yet valid/,
    "the server's certificate is not valid yet; check the clocks of both hosts",
  ],
  [
    /does not match certificate's altnames/,
    "the server's certificate is not valid for this host; add the host to it, or set tls_server_name",
  ],
  [
    /self[- ]signed certificate|unable to verify the first certificate|unable to get (local )?issuer certificate|certificate signature failure/,
    "the server's certificate is not trusted; set tls_ca_file to the CA that signed it",
  ],
  [
    /wrong version number|packet length too long/,
    'the server does not use TLS; set tls_cert_file on it, or connect without TLS',
  ],
];

/** Returns the cause and the fix for the message of a failed TLS connection, or `null` if it has another cause. */
export function explainTlsError(message: string): string | null {
  return EXPLANATIONS.find(([pattern]) => pattern.test(message))?.[1] ?? null;
}
