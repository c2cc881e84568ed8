/**
 * Builds a discriminated union from a table type. Each key becomes a variant that has the key's fields, and the key
 * itself as the discriminant `Tag` (`kind` by default).
 */
export type Variants<Table, Tag extends string = 'kind'> = {
  [Key in keyof Table]: Readonly<Record<Tag, Key>> & Readonly<Table[Key]>;
}[keyof Table];
