/** JSON Schemas in a few words, for people who read the API's description. */

export interface Schema {
  type?: string | string[];
  $ref?: string;
  enum?: unknown[];
  items?: Schema;
  oneOf?: Schema[];
  allOf?: Schema[];
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  required?: string[];
  description?: string;
  minimum?: number;
  maximum?: number;
  maxLength?: number;
  minItems?: number;
  maxItems?: number;
}
export interface Operation {
  method: string;
  path: string;
  summary?: string;
  description?: string;
  parameters?: { name: string; in: string; required?: boolean; description?: string; schema: Schema }[];
  requestBody?: { content: Record<string, { schema?: Schema }> };
  responses: Record<string, { description?: string; content?: Record<string, { schema?: Schema }> }>;
  security?: unknown[];
}

export const refName = (schema: Schema): string | undefined => schema.$ref?.split('/').pop();

/** The schema that a value may have besides `null`. */
export function solid(schema: Schema): Schema {
  const ways = schema.oneOf?.filter((way) => way.type !== 'null');
  return ways?.length === 1 && ways[0] ? ways[0] : schema;
}

/** `integer, at least 1`, `Verdict`, `list of Chat`, `draft | live`. */
export function kind(given: Schema): string {
  const schema = solid(given);
  const name = refName(schema);
  if (name) return name;
  if (schema.enum) return schema.enum.filter((word) => word !== null).join(' | ');
  if (schema.oneOf) return schema.oneOf.map(kind).join(' | ');
  const type = [schema.type ?? []].flat().filter((one) => one !== 'null').join(' | ');
  if (type === 'array') return `${schema.maxItems === schema.minItems && schema.maxItems ? schema.maxItems : 'list'} of ${kind(schema.items ?? {})}`;
  if (type === 'object' && typeof schema.additionalProperties === 'object') return `object of ${kind(schema.additionalProperties)}`;
  const { minimum: least, maximum: most, maxLength } = schema;
  const beyond = (most ?? 0) > Number.MAX_SAFE_INTEGER;
  const bounds = [least ? `≥ ${least}` : '', most !== undefined && !beyond ? `≤ ${most}` : '', maxLength !== undefined ? `≤ ${maxLength}` : ''].filter(Boolean).join(', ');
  return [type || 'any', bounds].filter(Boolean).join(' ');
}

/** Whether each word of a query occurs in one of the texts, in any order and letter case. */
export function matchesQuery(query: string, ...texts: (string | undefined)[]): boolean {
  const searched = texts.join('\n').toLowerCase();
  return query.toLowerCase().split(/\s+/).every((word) => searched.includes(word));
}

/** Each operation, by its path. */
export function operations(api: { paths: Record<string, Record<string, Omit<Operation, 'method' | 'path'>>> }): Operation[] {
  return Object.entries(api.paths).flatMap(([path, item]) => Object.entries(item).map(([method, operation]) => ({ method, path, ...operation })));
}
