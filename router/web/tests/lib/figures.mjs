// Compares figures, and records which fields of the API and which columns of the exports have been compared.
import { readFileSync } from 'node:fs';

const API = JSON.parse(readFileSync(new URL('../../../../docs/openapi.json', import.meta.url), 'utf8'));
const SCHEMAS = API.components.schemas;
const MONEY_TAGS = new Set(['orders', 'balances', 'payments', 'after_sale']);

const nameOf = ({ $ref }) => $ref?.split('/').at(-1);
const variantsOf = (schema) => [...(schema.allOf ?? []), ...(schema.oneOf ?? [])];
const responseOf = (operation) => operation?.responses[200]?.content ?? {};
const isFigure = (field, { type }) => [type].flat().includes('integer') && !field.endsWith('_ms');

/** Each property of a schema, with the name of the schema that declares it. */
function* propertiesOf(schema, owner) {
  const name = nameOf(schema);
  if (name) return yield* propertiesOf(SCHEMAS[name], name);
  for (const [field, property] of Object.entries(schema.properties ?? {})) yield { owner, field, property };
  for (const variant of variantsOf(schema)) yield* propertiesOf(variant, owner);
}

function collectSchemas(schema, names) {
  if (typeof schema !== 'object' || schema === null || names.has(nameOf(schema))) return;
  if (nameOf(schema)) names.add(nameOf(schema));
  for (const part of Object.values(SCHEMAS[nameOf(schema)] ?? schema)) collectSchemas(part, names);
}

/** Every integer that a route about money returns, or that any route returns beside a currency, as `Schema.field`. */
function describedFigures() {
  const [aboutMoney, all] = [new Set(), new Set()];
  for (const { get } of Object.values(API.paths)) {
    collectSchemas(responseOf(get), all);
    if (MONEY_TAGS.has(get?.tags[0])) collectSchemas(responseOf(get), aboutMoney);
  }
  return [...all].flatMap((name) => {
    const properties = [...propertiesOf(SCHEMAS[name], name)];
    if (!aboutMoney.has(name) && !properties.some(({ field }) => field === 'currency')) return [];
    const figures = properties.filter(({ field, property }) => isFigure(field, property));
    return figures.map(({ owner, field }) => `${owner}.${field}`);
  });
}

/** A workbook has the columns of the CSV file with the same name, where there is one. */
const describedExports = () =>
  Object.entries(API.paths)
    .filter(([path]) => path.endsWith('.csv') || (path.endsWith('.xlsx') && !API.paths[path.replace(/xlsx$/, 'csv')]))
    .map(([path]) => path.replace('/api/v1', ''));

const parseCell = (cell) => (/^-?\d+\.\d\d$/.test(cell) ? Number(cell.replace('.', '')) : cell);

function parseCsv(text) {
  const rows = [[]];
  for (const [, quoted, plain, end] of text.trim().matchAll(/(?:"((?:[^"]|"")*)"|([^,\r\n]*))(,|\r?\n|$)/g)) {
    rows.at(-1).push(quoted?.replaceAll('""', '"') ?? plain);
    if (end === '') break;
    if (end !== ',') rows.push([]);
  }
  return rows;
}

export const sum = (rows, read) => rows.reduce((total, row) => total + (read(row) ?? 0), 0);

export class FigureCheck {
  differences = [];
  #compared = new Set();
  #columns = new Map();
  /** For each object that was read: the schema or the export of each of its fields. */
  #owners = new WeakMap();

  /** `route` is the description's path below `/api/v1`. Its `{id}` is replaced by `id`. Pages are joined. */
  async json(user, route, { id, ...query } = {}) {
    const read = (paging) => user.get(`${route.replace('{id}', id)}?${new URLSearchParams({ ...query, ...paging })}`);
    const body = await read({});
    while (body.next) {
      const page = { next: null, ...(await read({ cursor: body.next })) };
      for (const [field, value] of Object.entries(page)) {
        body[field] = Array.isArray(value) ? [...(body[field] ?? []), ...value] : value;
      }
    }
    this.#register(body, responseOf(API.paths[`/api/v1${route}`].get)['application/json'].schema);
    return body;
  }

  /** The rows of an export. Amounts with two decimals become minor units. */
  async csv(user, route, query = {}) {
    const [header, ...rows] = parseCsv(await user.download(`${route}?${new URLSearchParams(query)}`));
    this.#columns.set(route, header);
    const owners = new Map(header.map((column) => [column, route]));
    return rows.map((cells) => {
      const row = Object.fromEntries(header.map((column, index) => [column, parseCell(cells[index])]));
      this.#owners.set(row, owners);
      return row;
    });
  }

  #register(value, schema, owner) {
    if (typeof value !== 'object' || value === null) return;
    if (Array.isArray(value)) {
      for (const item of value) this.#register(item, schema.items ?? {}, owner);
      return;
    }
    const properties = [...propertiesOf(schema, owner)];
    this.#owners.set(value, new Map(properties.map((one) => [one.field, one.owner])));
    for (const one of properties) this.#register(value[one.field], one.property, one.owner);
  }

  /** Each field of `expected` must be the sum of that field over `rows`, which may be one object. */
  equal(what, rows, expected) {
    const all = [rows].flat().filter(Boolean);
    if (all.length === 0) this.same(`${what} has rows`, false, true);
    for (const [field, amount] of all.length > 0 ? Object.entries(expected) : []) {
      const name = `${this.#owners.get(all[0]).get(field)}.${field}`;
      this.#compared.add(name);
      this.same(
        `${what}: ${name}`,
        sum(all, (row) => Number(row[field] ?? 0)),
        amount,
      );
    }
  }

  same(what, actual, expected) {
    if (actual !== expected) this.differences.push(`${what} is ${actual}, not ${expected}`);
  }

  /** What is neither compared nor in `exempt`, and what is in `exempt` but does not exist. */
  coverage(exempt) {
    const exports = describedExports().flatMap(
      (route) => this.#columns.get(route)?.map((column) => `${route}.${column}`) ?? [route],
    );
    const all = new Set([...describedFigures(), ...exports]);
    const listed = new Set(Object.values(exempt).flat());
    return {
      unchecked: [...all].filter((name) => !this.#compared.has(name) && !listed.has(name)),
      outdated: [...listed].filter((name) => !all.has(name)),
    };
  }
}
