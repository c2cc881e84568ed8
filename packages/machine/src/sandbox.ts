// What the units may do. See systemd.exec(5), and check a change with `systemd-analyze security`.
import { PATHS } from './layout.ts';

// A forbidden system call fails instead of killing the process, because runtimes probe for optional ones. ProcSubset
// is left out, because the proxy and Redis read /proc/sys.
const COMMON = `NoNewPrivileges=yes
ProtectSystem=strict
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
LockPersonality=yes
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
UMask=0077`;

/** For the proxy, Redis and the control plane. Each can write only to its own state and runtime directories. */
export const SERVER_SANDBOX: string = `${COMMON}
DynamicUser=yes
CapabilityBoundingSet=
ProtectHome=yes
ProtectProc=invisible
RestrictAddressFamilies=AF_UNIX
SystemCallFilter=~@privileged`;

/** Paths that `SERVER_SANDBOX` hides. */
export const HIDDEN_PATH: RegExp = /^\/(?:tmp|var\/tmp|home|root|run\/user)\//;

/**
 * For the archiver and the standby. It runs as root, but without Unix sockets it cannot reach systemd. A home directory may hold an
 * AWS profile.
 */
export const BACKUP_SANDBOX: string = `${COMMON}
CapabilityBoundingSet=CAP_DAC_OVERRIDE
ProtectHome=read-only
ProtectProc=invisible
SystemCallFilter=~@privileged`;

/** For `undermoon machine hook`, which may take the machine's lock in /run. It can call systemd as root, so this limits only mistakes. */
export const HOOK_SANDBOX: string = `${COMMON}
CapabilityBoundingSet=CAP_DAC_OVERRIDE
PrivateTmp=yes
ProtectHome=yes
RestrictAddressFamilies=AF_UNIX
SystemCallFilter=~@resources
ReadWritePaths=/run`;

/** For the `undermoon machine` commands that also write credentials and units. */
export const COMMAND_SANDBOX: string = `${HOOK_SANDBOX}
CapabilityBoundingSet=CAP_CHOWN
ReadWritePaths=${PATHS.config} ${PATHS.units} -/etc/sysctl.d`;
