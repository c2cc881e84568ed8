// The internal exports that need undici. They are separate so that importing the others does not load it.
export { findBrokerAccess, type BrokerAccess } from './client/broker-client.ts';
export { createConnector } from './client/connector.ts';
export { LinkReporter } from './client/link-reporter.ts';
