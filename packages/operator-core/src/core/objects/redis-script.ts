import { getSecretPath } from './secrets.ts';

/** Directory of the Redis servers' Unix sockets. Only the user of the pod's own containers may connect to them. */
export const SOCKET_DIRECTORY = '/run/undermoon';

/** Returns the path of a Redis server's Unix socket. `port` can be a placeholder. */
export const getSocketPath = (port: number | string): string =>
  `${SOCKET_DIRECTORY}/redis-${port}.sock`;

const RELOAD_SECONDS = 5;

/**
 * Builds the shell script that runs a Redis server with the script's arguments.
 *
 * Redis cannot read a password from a file and does not notice renewed certificates. So the script passes the
 * passwords on standard input, and leaves a loop behind that applies changed files to the running server. The loop
 * has its own user and a Unix socket, so that it works even if the old password is gone or the certificate has expired.
 */
export function buildRedisScript(name: string, port: number, hasTls: boolean): string {
  const socket = getSocketPath(port);
  const certificate = getSecretPath('tls.crt');
  const files = (['redis-password', 'tls.crt', 'tls.key', 'ca.crt'] as const).map(getSecretPath);
  // Setting any of the TLS files reloads all of them.
  const reloadTls = hasTls ? `\nCONFIG SET tls-cert-file ${certificate}` : '';
  return String.raw`set -eu
mkdir -p /data/${name}
server=$(command -v valkey-server || command -v redis-server)
cli=$(command -v valkey-cli || command -v redis-cli)
export REDISCLI_AUTH="$(od -An -N24 -tx1 /dev/urandom | tr -d ' \n')"
checksum() { cat ${files.slice(0, hasTls ? files.length : 1).join(' ')} | cksum; }
read_passwords() {
  lines=$(tr -d '\r' <${getSecretPath('redis-password')} | sed -e '/^$/d' -e 's/[\\"]/\\&/g')
  first=$(printf '%s\n' "$lines" | sed -n 1p)
  rules=$(printf '%s\n' "$lines" | sed 's/.*/">&"/' | tr '\n' ' ')
  [ -n "$first" ] || { echo 'redis-password is empty' >&2; return 1; }
}
loaded=$(checksum)
read_passwords
while sleep ${RELOAD_SECONDS}; do
  found=$(checksum)
  [ "$found" != "$loaded" ] && read_passwords || continue
  replies=$("$cli" -s ${socket} --user reloader 2>&1 <<END
ACL SETUSER default resetpass $rules
CONFIG SET masterauth "$first"${reloadTls}
END
  ) || true
  if printf '%s\n' "$replies" | grep -qvx OK; then
    echo "failed to reload secrets: $replies"
  else
    loaded=$found
    echo 'reloaded secrets'
  fi
done &
exec "$server" - "$@" <<END
user default on $rules ~* &* +@all
masterauth "$first"
user reloader on >$REDISCLI_AUTH +acl|setuser +config
unixsocket ${socket}
unixsocketperm 600
END
`;
}
