// A join token is `umj1.` and the base64url of: the SHA-256 hash of the CA's public key, a random secret, and the
// brokers' addresses. The hash covers only the key (RFC 7469), because a rotated CA is presented cross-signed.
import { Buffer } from 'node:buffer';
import { createHash, randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import { BrokerClientError, createBrokerClient } from '@undermoon/broker-api/client';
import { getErrorMessage } from '@undermoon/runtime';
import { Agent } from 'undici';

import { MachineError } from './errors.ts';
import { derive, unseal } from './seal.ts';
import type { Bundle, Rotation } from './state.ts';

const PREFIX = 'umj1.';
const HASH_BYTES = 32;
const SECRET_BYTES = 32;
const HANDSHAKE_TIMEOUT_MS = 5000;
const INVITE = 'Run "undermoon machine invite" on a machine of the cluster for a new one';

/** What the broker stores, sealed, for the holder of a join token. */
export interface JoinPayload {
  readonly bundle: Bundle;
  readonly controlMachines: readonly string[];
  readonly engineVersion: string;
  /** A rotation that has lost a machine may need a new one to finish. */
  readonly rotation?: Rotation | undefined;
}

export interface FetchedPayload extends JoinPayload {
  /** The local end of the route to the broker. */
  readonly localAddress: string | undefined;
  readonly clockOffsetMs: number;
}

interface Handshake {
  readonly certificate: Partial<DetailedPeerCertificate>;
  readonly localAddress: string | undefined;
}

export function createJoinToken(ca: string, brokers: readonly string[]): string {
  const parts = [hashKey(ca), randomBytes(SECRET_BYTES), Buffer.from(brokers.join())];
  return PREFIX + Buffer.concat(parts).toString('base64url');
}

/** The broker token with which the payload is fetched. The encryption key cannot be derived from it. */
export function getBearer(token: string): string {
  return `umt_${derive(token, 'bearer').toString('base64url')}`;
}

export function namesAuthority(token: string, ca: string | Buffer): boolean {
  return parseToken(token).hash.equals(hashKey(ca));
}

/** Tries each broker in turn. Nothing is sent to one that cannot prove that the token's CA has certified it. */
export async function fetchPayload(token: string): Promise<FetchedPayload> {
  const failures: string[] = [];
  for (const broker of parseToken(token).brokers) {
    try {
      return await fetchFrom(new URL(`https://${broker}`), token);
    } catch (error) {
      if (error instanceof BrokerClientError && error.status === 401) {
        throw new MachineError(
          'TOKEN',
          `the token has expired, was revoked or was altered. ${INVITE}`,
        );
      }
      // The client's advice is about TLS settings, but here the token alone decides whom to trust.
      const reason =
        error instanceof BrokerClientError && error.code === 'BROKER_TLS_FAILED'
          ? `it cannot prove that it belongs to the cluster: ${getErrorMessage(error.cause)}`
          : getErrorMessage(error);
      failures.push(`${broker}: ${reason}`);
    }
  }
  const fix =
    'Check the firewall and this machine\'s clock. If the token is outdated or cut off, get a new one with "undermoon machine invite"';
  throw new MachineError(
    'TOKEN',
    `cannot use any broker in the token (${failures.join('; ')}). ${fix}`,
  );
}

async function fetchFrom(url: URL, token: string): Promise<FetchedPayload> {
  const { certificate, localAddress } = await shakeHands(url.hostname, Number(url.port));
  const issuer = certificate.issuerCertificate?.raw;
  if (issuer === undefined || !namesAuthority(token, issuer)) {
    throw new Error("its certificate is not from the token's CA");
  }
  // Anyone can present the CA's certificate. Only this second handshake verifies the broker.
  const ca = new X509Certificate(issuer).toString();
  const tls = { ca, allowPartialTrustChain: true, rejectUnauthorized: true };
  const dispatcher = new Agent({ connect: tls, allowH2: false });
  const broker = createBrokerClient({ brokers: [url.origin], token: getBearer(token), dispatcher });
  try {
    const { payload, time } = await broker.joinPayload();
    const opened = unseal<JoinPayload>(token, payload);
    if (opened === null) throw new Error('it sent a payload that was not sealed with the token');
    return { ...opened, localAddress, clockOffsetMs: Date.now() - time };
  } finally {
    await dispatcher.destroy();
  }
}

/** Returns the certificate chain that a server presents. It verifies nothing, and sends no data. */
export async function shakeHands(host: string, port: number): Promise<Handshake> {
  const socket = connect({ host, port, rejectUnauthorized: false });
  socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy(new Error('connection timed out')));
  try {
    await once(socket, 'secureConnect');
    return { certificate: socket.getPeerCertificate(true), localAddress: socket.localAddress };
  } finally {
    socket.destroy();
  }
}

function parseToken(token: string): { hash: Buffer; brokers: string[] } {
  const bytes = Buffer.from(token.slice(PREFIX.length), 'base64url');
  const brokers = bytes.toString('latin1', HASH_BYTES + SECRET_BYTES).split(',');
  if (!token.startsWith(PREFIX) || !brokers.every((broker) => /^[\d.]+:\d+$/.test(broker))) {
    throw new MachineError(
      'TOKEN',
      `the token is incomplete or does not start with "${PREFIX}". ${INVITE}`,
    );
  }
  return { hash: bytes.subarray(0, HASH_BYTES), brokers };
}

function hashKey(certificate: string | Buffer): Buffer {
  const key = new X509Certificate(certificate).publicKey.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(key).digest();
}
