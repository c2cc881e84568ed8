// A broker on a ConfigMap of any API server. `undermoon-broker` reaches only the one of its own pod.
import { createBroker } from '@undermoon/broker-core';

const [address = '', server = ''] = process.argv.slice(2);
const connection = { server, token: null, ca: null };
const configMap = { name: 'metadata', namespace: 'default', timeoutMs: 500, connection };
await createBroker({ address, storage: { kind: 'kubernetes', ...configMap } }).listen();
console.info(`listening on ${address}`);
