/**
 * Parses an audit log entry, so that a page can translate it and name what it refers to:
 *
 *     Resolved the dispute about order jar [outcome: refund; refunded: 4000 minor units of KRW] (refused)
 *     '---------------- sentence --------' '------------------- details ----------------------' outcome
 *
 * Entries are permanent, so the wording of earlier releases is parsed too.
 */

const ID = String.raw`[\w-]+`;
const AMOUNT = String.raw`(-?\d+) minor units of ([A-Z]{3})`;
const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;

/** What each blank of a sentence matches. */
const BLANKS: Record<string, string> = {
  user: ID,
  auction: ID,
  show: ID,
  room: ID,
  case: ID,
  users: `${ID}(?:, ${ID})*`,
  orders: String.raw`[\w#-]+(?:, [\w#-]+)*`,
  roles: '[a-z]+(?:, [a-z]+)*',
  amount: AMOUNT,
  id: String.raw`[\w./-]+`,
  n: String.raw`\d+`,
  m: String.raw`\d+`,
  text: '.*',
};

const OLD_VERBS: Record<string, string> = {
  pause: 'Paused auction',
  resume: 'Resumed auction',
  extend: 'Extended auction',
  cancel: 'Canceled auction',
  delete: 'Deleted auction',
  ban: 'Banned user',
  unban: 'Unbanned user',
  end: 'Ended show',
  export: 'Exported',
};
const withCommas = (list: string): string => list.split(' ').join(', ');

/** The sentences of releases up to 0.3.0, in today's words. `cancel all` is a change of the cluster map. */
const OLD_WORDING: [RegExp, (...parts: string[]) => string][] = [
  [new RegExp(`^(${Object.keys(OLD_VERBS).join('|')}) (?!all$)([\\w.-]+)$`), (verb, id) => `${OLD_VERBS[verb]} ${id}`],
  [/^roles of ([\w-]+): (.*)$/, (user, roles) => `Set the roles of user ${user} to ${withCommas(roles) || 'none'}`],
  [/^export (sales\.\w+): read the addresses$/, (file) => `Read the addresses in the export ${file}`],
  [/^(orders?) ([\w# -]+): read the (\w+)$/, (noun, ids, data) => `Read the ${data} of ${noun} ${withCommas(ids)}`],
  // Up to 0.6.0, a summary in English followed.
  [/^(Saved [a-z ]+?)(?::| with) (.*)$/, (sentence, summary) => `${sentence} [${summary.replaceAll(';', ',')}]`],
];

/** One thing that was decided. A changed setting has a `before`. A detail without a name is free text. */
export interface AuditDetail {
  name: string;
  before?: unknown;
  value: unknown;
}

export interface AuditEntry<K extends string> {
  /** The key of its sentence. Without one, a page shows `text` as the server wrote it. */
  key?: K;
  text: string;
  blanks: Record<string, string>;
  details: AuditDetail[];
  /** Absent if the action succeeded. */
  outcome?: 'refused' | 'unknown';
}

function parseValue(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** Splits at each `separator` that is not inside a JSON string. */
function splitUnquoted(text: string, separator: string): string[] {
  const parts = text.match(new RegExp(`(?:${QUOTED}|[^${separator}"])+`, 'gu')) ?? [];
  return parts.map((part) => part.trim());
}

function parseDetail(text: string): AuditDetail {
  const [, name, values] = /^([\w.-]+): (.*)$/s.exec(text) ?? [];
  if (!name || !values) return { name: '', value: text };
  const [first, second] = splitUnquoted(values, '→').map(parseValue);
  return second === undefined ? { name, value: first } : { name, before: first, value: second };
}

export const isEmpty = (value: unknown): boolean =>
  value === null || value === '' || (Array.isArray(value) && !value.length);

const saysSomething = ({ before, value }: AuditDetail): boolean => !isEmpty(before) || !isEmpty(value);

function toPattern(sentence: string): RegExp {
  const literal = sentence.replace(/[().]/g, String.raw`\$&`);
  const source = literal.replace(/\{(\w+)\}/g, (_, name: string) => `(?<${name}>${BLANKS[name]})`);
  return new RegExp(String.raw`^${source}(?: \[(?<details>.*)\])?$`, 's');
}

function inCurrentWords(text: string): string {
  for (const [pattern, reword] of OLD_WORDING) {
    const match = pattern.exec(text);
    if (match) return reword(...match.slice(1));
  }
  return text;
}

/** Returns a parser for these sentences, whose blanks are named as in `BLANKS`. */
export function auditParser<K extends string>(sentences: [K, string][]): (what: string) => AuditEntry<K> {
  const patterns = sentences.map(([key, sentence]) => [key, toPattern(sentence)] as const);
  return (what) => {
    const [, text = what, note] = /^(.*) \((refused|outcome unknown)\)$/s.exec(what) ?? [];
    const entry: AuditEntry<K> = { text, blanks: {}, details: [] };
    if (note) entry.outcome = note === 'refused' ? 'refused' : 'unknown';
    const current = inCurrentWords(text);
    for (const [key, pattern] of patterns) {
      const groups = pattern.exec(current)?.groups;
      if (!groups) continue;
      const { details = '', ...blanks } = groups;
      return { ...entry, key, blanks, details: splitUnquoted(details, ';').map(parseDetail).filter(saysSomething) };
    }
    return entry;
  };
}

export function parseAmount(text: string): { minor: number; currency: string } | undefined {
  const [, minor, currency] = new RegExp(`^${AMOUNT}$`).exec(text) ?? [];
  return currency ? { minor: Number(minor), currency } : undefined;
}

/** Something that an entry refers to by its id. A room is an auction or a show. */
export interface AuditSubject {
  kind: 'user' | 'auction' | 'show' | 'room';
  id: string;
  /** The number of a second-chance offer. */
  offer?: string;
}

/** The subjects in one blank. Empty if it holds something else. */
export function subjectsOf(blank: string, value: string): AuditSubject[] {
  const [, reported = blank, ids = value] = (blank === 'case' && /^(user|auction|show)-(.*)$/.exec(value)) || [];
  const singular = { users: 'user', orders: 'auction' }[reported] ?? reported;
  const kind = (['user', 'auction', 'show', 'room'] as const).find((one) => one === singular);
  if (!kind) return [];
  return ids.split(', ').map((label) => {
    const [id = '', offer] = label.split('#');
    return offer ? { kind, id, offer } : { kind, id };
  });
}
