import { getErrorCode } from '@undermoon/runtime';

/** An access key for S3. */
export interface S3Credentials {
  /** The ID of the key. */
  readonly accessKeyId: string;
  /** The secret that signs requests. */
  readonly secretAccessKey: string;
  /** The token of temporary credentials. */
  readonly sessionToken?: string;
}

type CredentialProvider = () => Promise<S3Credentials>;

/** An optional peer dependency. Importing it through a variable keeps it out of bundles. */
const PROVIDER_PACKAGE = '@aws-sdk/credential-provider-node';

/** Takes credentials from the environment, or else from the AWS SDK's provider chain, which caches and renews them. */
export function createDefaultProvider(env: NodeJS.ProcessEnv): CredentialProvider {
  const {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_SESSION_TOKEN: sessionToken = '',
  } = env;
  let chain: CredentialProvider | undefined;
  return async () => {
    if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken };
    chain ??= await loadProviderChain();
    return chain();
  };
}

async function loadProviderChain(): Promise<CredentialProvider> {
  try {
    // oxlint-disable-next-line typescript/no-unsafe-assignment -- the optional package has no types here
    const sdk: { defaultProvider(): CredentialProvider } = await import(PROVIDER_PACKAGE);
    return sdk.defaultProvider();
  } catch (cause) {
    if (getErrorCode(cause) !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const hint = `IAM roles and profiles require the npm package ${PROVIDER_PACKAGE}`;
    throw new Error(`no AWS credentials found (${hint})`, { cause });
  }
}
