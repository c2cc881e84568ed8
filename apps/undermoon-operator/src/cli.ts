#!/usr/bin/env node
import { hostname } from 'node:os';
import { setFlagsFromString } from 'node:v8';

import {
  loadInClusterConnection,
  createKubernetesClient,
  type KubernetesConnection,
} from '@undermoon/kubernetes-client';
import { createOperator } from '@undermoon/operator-core';
import { readCertificates, systemClock } from '@undermoon/runtime/node';
import type { SettingValues } from '@undermoon/settings';
import { runProgram } from '@undermoon/settings/node';

import { OPERATOR_PROGRAM, type OPERATOR_SETTINGS } from './settings.ts';

// Favor low memory use over speed. The live heap is small, so grow it in small steps. Skip optimizing the
// WebAssembly HTTP parser, which would briefly take 30 MB.
for (const flag of ['semi-space-growth-factor=1', 'heap-growing-percent=20', 'liftoff-only']) {
  setFlagsFromString(`--${flag}`);
}

await runProgram({
  program: OPERATOR_PROGRAM,
  moduleUrl: import.meta.url,
  createServer: ({ values }, logger, version) => ({
    server: createOperator({
      address: values.address,
      metricsAddress: values.metrics_address,
      kubernetes: createKubernetesClient(toKubernetesConnection(values)),
      image: values.image ?? `localhost/undermoon:${version}`,
      namespaces: values.namespace,
      leaseNamespace: values.lease_namespace,
      identity: values.identity ?? `${hostname()}-${process.pid}`,
      clock: systemClock,
      logger,
    }),
  }),
});

function toKubernetesConnection(
  values: SettingValues<typeof OPERATOR_SETTINGS>,
): KubernetesConnection {
  const { kubernetes_server: server, kubernetes_token: token, kubernetes_ca_file: file } = values;
  if (server === '') return loadOwnConnection();
  return {
    server,
    token: token === null ? null : () => token,
    ca: file === '' ? null : readCertificates(file),
  };
}

function loadOwnConnection(): KubernetesConnection {
  try {
    return loadInClusterConnection();
  } catch (error) {
    if (error instanceof Error) {
      error.message +=
        '\nInstall the operator in Kubernetes with the Helm chart undermoon-operator.' +
        '\nTo run it here, start "kubectl proxy" and pass --kubernetes-server http://127.0.0.1:8001';
    }
    throw error;
  }
}
