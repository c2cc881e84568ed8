import { REDIS_WRAPPER } from '@undermoon/cluster-meta';
import { buildSecretReader, getSecretPath } from './secrets.ts';

/** Directory of the Redis servers' Unix sockets and configuration, in memory. Only the pod's own user may open them. */
export const SOCKET_DIRECTORY = '/run/undermoon';

/** Returns the path of a Redis server's Unix socket. `port` can be a placeholder. */
export const getSocketPath = (port: number | string): string =>
  `${SOCKET_DIRECTORY}/redis-${port}.sock`;

const RELOAD_SECONDS = 5;

/** Builds the command of a container that runs a Redis server through `REDIS_WRAPPER`, with the container's arguments. */
export function buildRedisCommand(name: string, port: number, hasTls: boolean): readonly string[] {
  const command = ['sh', '-c', buildSecretsScript(name, port, hasTls), 'redis', REDIS_WRAPPER];
  // Kubernetes expands $(NAME), and turns $$ into $.
  return command.map((arg) => arg.replaceAll('$', () => '$$'));
}

/**
 * Redis cannot read a password from a file and does not notice renewed certificates. So this script writes the
 * passwords into its configuration, and leaves a loop behind that applies changed files to the running server. The loop
 * has its own user and a Unix socket, so that it works even if the old password is gone or the certificate has expired.
 */
function buildSecretsScript(name: string, port: number, hasTls: boolean): string {
  const socket = getSocketPath(port);
  const config = `${SOCKET_DIRECTORY}/${name}.conf`;
  const wrapper = `${SOCKET_DIRECTORY}/${name}.sh`;
  const certificate = getSecretPath('tls.crt');
  const files = (['redis-password', 'tls.crt', 'tls.key', 'ca.crt'] as const).map(getSecretPath);
  // Setting any of the TLS files reloads all of them.
  const reloadTls = hasTls ? `\nCONFIG SET tls-cert-file ${certificate}` : '';
  return String.raw`set -eu
trap 'exit 0' TERM
printf %s "$1" >${wrapper}
shift
server=$(command -v valkey-server || command -v redis-server)
cli=$(command -v valkey-cli || command -v redis-cli)
export REDISCLI_AUTH="$(od -An -N24 -tx1 /dev/urandom | tr -d ' \n')"
checksum() { cat ${files.slice(0, hasTls ? files.length : 1).join(' ')} | cksum; }
read_passwords() {
  lines=$(${buildSecretReader(getSecretPath('redis-password'))} | sed 's/[\\"]/\\&/g') || true
  first=$(printf '%s\n' "$lines" | sed -n 1p)
  rules=$(printf '%s\n' "$lines" | sed 's/.*/">&"/' | tr '\n' ' ')
  [ -n "$first" ] || { echo 'redis-password is empty or not UTF-8 text' >&2; return 1; }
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
(umask 077 && cat >${config}) <<END
user default on $rules ~* &* +@all
masterauth "$first"
user reloader on >$REDISCLI_AUTH +acl|setuser +config
unixsocketperm 600
END
if command -v bash >/dev/null; then
  exec bash ${wrapper} /data/${name} ${socket} "$server" "$server" ${config} "$@"
fi
echo 'bash not found, so every restart counts as a crash and needs a full sync; use a redisImage with bash' >&2
mkdir -p /data/${name}
exec "$server" ${config} "$@" --dir /data/${name} --unixsocket ${socket}
`;
}
