import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { connect } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';

import { issueCertificate, type Certificate } from '../src/certificates.ts';
import { createJoinToken, fetchPayload, getBearer } from '../src/join-token.ts';
import { seal, unseal } from '../src/seal.ts';
import { generateCredentials } from '../src/state.ts';

const HOST = '127.0.0.1';
const first = await generateCredentials();
const second = await generateCredentials(first);
const third = await generateCredentials(second);

/** Starts a server that answers any request with the payload of a token that pins `pinned`. */
async function startBroker(pinned: Certificate, issuer: Certificate, chain: string, host = HOST) {
  const { cert, key } = await issueCertificate(issuer, { commonName: host, hosts: [host] });
  const received: unknown[] = [];
  const server = createServer({ cert: cert + chain, key }, (request, response) => {
    received.push(request.headers.authorization);
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ payload: seal(token, { createsCluster: true }), time: 0 }));
  });
  await once(server.listen(0, HOST), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const token = createJoinToken(pinned.cert, [`${HOST}:${port}`]);
  return { token, received, port };
}

it.each([
  ['its first CA', first.ca, first.ca.cert],
  ['a CA that was rotated twice', third.ca, third.crossCertificates],
])('fetches the payload from a broker with %s', async (_, ca, chain) => {
  const { token, received } = await startBroker(ca, ca, chain);
  expect(await fetchPayload(token)).toMatchObject({ createsCluster: true, localAddress: HOST });
  expect(received).toEqual([`Bearer ${getBearer(token)}`]);
});

it.each([
  ['another CA', first.ca, first.ca.cert, HOST],
  ['a copy of the CA certificate', { ...second.ca, key: first.ca.key }, second.ca.cert, HOST],
  ['the previous CA', first.ca, second.crossCertificates + first.ca.cert, HOST],
  ["another machine's certificate", second.ca, second.ca.cert, '10.0.0.9'],
])('sends nothing to an impostor with %s', async (_, issuer, chain, host) => {
  const { token, received } = await startBroker(second.ca, issuer, chain, host);
  await expect(fetchPayload(token)).rejects.toMatchObject({
    code: 'TOKEN',
    message: expect.not.stringContaining('set tls_') as unknown,
  });
  expect(received).toEqual([]);
});

it.each(['', 'umr1.00', createJoinToken(first.ca.cert, ['10.0.0.1:7799']).slice(0, -8)])(
  'rejects malformed token %#',
  (token) => expect(fetchPayload(token)).rejects.toThrow('the token is incomplete'),
);

it('is trusted by clients with any earlier CA', async () => {
  const { port } = await startBroker(third.ca, third.ca, third.crossCertificates);
  for (const { ca } of [first, second, third]) {
    const socket = connect({ host: HOST, port, ca: ca.cert });
    await once(socket, 'secureConnect');
    expect(socket.authorized).toBe(true);
    socket.destroy();
  }
});

it('opens a payload only unchanged and with its token', () => {
  const sealed = seal('token', 'value');
  expect(unseal('token', sealed)).toBe('value');
  expect(unseal(getBearer('token'), sealed)).toBeNull();
  for (const damaged of ['', sealed.slice(0, -4), `AAAA${sealed}`])
    expect(unseal('token', damaged)).toBeNull();
});
