// Builders for the fields of the CustomResourceDefinition.

/** An OpenAPI schema object. */
export type Schema = Readonly<Record<string, unknown>>;

export const stringField = (description: string, extra: Schema = {}): Schema => ({
  type: 'string',
  description,
  ...extra,
});
export const integerField = (description: string, extra: Schema): Schema => ({
  type: 'integer',
  format: 'int32',
  description,
  ...extra,
});
export const stringMapField = (description: string): Schema => ({
  type: 'object',
  description,
  additionalProperties: { type: 'string' },
});
/** Schema for a built-in Kubernetes type. The API server validates it when the pod is created. */
export const opaqueField = (description: string): Schema => ({
  type: 'object',
  description,
  'x-kubernetes-preserve-unknown-fields': true,
});

export const nameField = (description: string): Schema =>
  stringField(description, { minLength: 1 });

export function objectField(description: string, properties: Schema): Schema {
  return { type: 'object', description, properties };
}

export function arrayField(description: string, items: Schema): Schema {
  return { type: 'array', description, items };
}
