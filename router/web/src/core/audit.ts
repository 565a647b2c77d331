/**
 * Parses the text of an audit log entry, such as `Banned user m-…`, so that the staff page can translate it and link to
 * its target. Entries are permanent, so the wording of releases up to 0.3.0, such as `ban m-…`, is parsed too.
 */

const AUCTION_ACTIONS = ['pause', 'resume', 'extend', 'cancel', 'delete'] as const;
const USER_ACTIONS = ['ban', 'unban'] as const;
const PHRASES = new Map([
  ['Paused auction', 'pause'],
  ['Resumed auction', 'resume'],
  ['Extended auction', 'extend'],
  ['Canceled auction', 'cancel'],
  ['Deleted auction', 'delete'],
  ['Banned user', 'ban'],
  ['Unbanned user', 'unban'],
]);

/** Separates the note that an action did not succeed, or may not have. */
export function splitOutcome(entry: string): { text: string; outcome?: 'refused' | 'unknown' } {
  const [, text, note] = /^(.*) \((refused|outcome unknown)\)$/s.exec(entry) ?? [];
  return text ? { text, outcome: note === 'refused' ? 'refused' : 'unknown' } : { text: entry };
}

export interface AuditAction {
  action: (typeof AUCTION_ACTIONS)[number] | (typeof USER_ACTIONS)[number] | 'roles';
  kind: 'auction' | 'user';
  target: string;
  /** The user's roles after a `roles` action. */
  roles?: string[];
}

/** Returns `undefined` for any other text, which the page shows as the server wrote it. */
export function parseAuditAction(text: string): AuditAction | undefined {
  const [, user, roles] =
    /^Set the roles of user ([\w-]+) to (?:none|(.*))$/.exec(text) ?? /^roles of ([\w-]+): (.*)$/.exec(text) ?? [];
  if (user) return { action: 'roles', kind: 'user', target: user, roles: roles?.split(/,? /).filter(Boolean) ?? [] };
  const [, phrase = '', target] = /^([\w ]+) ([\w-]+)$/.exec(text) ?? [];
  const verb = PHRASES.get(phrase) ?? phrase;
  const onUser = USER_ACTIONS.find((one) => one === verb);
  const action = onUser ?? AUCTION_ACTIONS.find((one) => one === verb);
  return action && target ? { action, kind: onUser ? 'user' : 'auction', target } : undefined;
}

/** A read of another user's personal data. */
export interface AuditRead {
  data: 'address' | 'addresses' | 'messages' | 'export';
  /** Empty for an export, which covers all of the reader's sales. */
  orders: { auction: string; offer: number }[];
}

export function parseAuditRead(text: string): AuditRead | undefined {
  if (/^(Read the addresses in the export sales\.\w+|export sales\.\w+: read the addresses)$/.test(text))
    return { data: 'export', orders: [] };
  const match =
    /^Read the (?<noun>\w+) of orders? (?<labels>[\w#, -]+)$/.exec(text) ??
    /^orders? (?<labels>[\w# -]+): read the (?<noun>\w+)$/.exec(text);
  const { labels, noun } = match?.groups ?? {};
  const data = (['address', 'addresses', 'messages'] as const).find((one) => one === noun);
  if (!data || !labels) return undefined;
  const orders = labels.split(/,? /).map((label) => {
    const [auction = '', offer = '1'] = label.split('#');
    return { auction, offer: Number(offer) };
  });
  return { data, orders };
}
