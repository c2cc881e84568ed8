// What the Node.js clients share. client-process.ts describes the environment and the output.
const { readFileSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');

const { SENTINELS, MASTER_NAME: name, DATABASE, PASSWORD: password, CA_FILE } = process.env;
const db = Number(DATABASE);
const hasTimeouts = process.env.TIMEOUTS !== undefined;
const tls = CA_FILE && { ca: readFileSync(CA_FILE) };
const sentinels = SENTINELS.split(',').map((address) => {
  const [host, port] = address.split(':');
  return { host, port: Number(port) };
});

const cluster = process.env.CLUSTER && `rediss://${process.env.CLUSTER}`;

const ioredisOptions = {
  sentinels,
  name,
  db,
  password,
  sentinelPassword: process.env.SENTINEL_PASSWORD,
  ...(tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true }),
  ...(hasTimeouts && {
    failoverDetector: true,
    connectTimeout: 1000,
    sentinelCommandTimeout: 1000,
    disconnectTimeout: 100,
  }),
};

async function runLoad(library, write) {
  console.info(`version ${require(`${library}/package.json`).version}`);
  for (let number = 0; ; number++) {
    try {
      await write(`${process.env.KEY_PREFIX}{${'abc'[number % 3]}}`, String(number));
      console.info(`acknowledged ${number}`);
    } catch (error) {
      console.info(`failed ${error.message}`);
    }
    await sleep(100);
  }
}

function logError(error) {
  console.error(String(error));
}

module.exports = {
  cluster,
  db,
  hasTimeouts,
  ioredisOptions,
  logError,
  name,
  password,
  runLoad,
  sentinels,
  tls,
};
