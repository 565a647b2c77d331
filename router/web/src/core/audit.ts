/** Parses the text of an audit log entry, such as `ban m-…`, so that the staff page can translate it and link to its target. */

const AUCTION_ACTIONS = ['pause', 'resume', 'extend', 'cancel', 'delete'] as const;
const USER_ACTIONS = ['ban', 'unban'] as const;

export interface AuditAction {
  action: (typeof AUCTION_ACTIONS)[number] | (typeof USER_ACTIONS)[number] | 'roles';
  kind: 'auction' | 'user';
  target: string;
  /** The user's roles after a `roles` action. */
  roles?: string[];
}

/** Returns `undefined` for any other text, which the page shows as the server wrote it. */
export function parseAuditAction(text: string): AuditAction | undefined {
  const [, user, roles] = /^roles of ([\w-]+): (.*)$/.exec(text) ?? [];
  if (user) return { action: 'roles', kind: 'user', target: user, roles: roles?.split(' ').filter(Boolean) ?? [] };
  const [, verb, target] = /^(\w+) ([\w-]+)$/.exec(text) ?? [];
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
  if (/^export sales\.\w+: read the addresses$/.test(text)) return { data: 'export', orders: [] };
  const [, labels, noun] = /^orders? ([\w# -]+): read the (\w+)$/.exec(text) ?? [];
  const data = (['address', 'addresses', 'messages'] as const).find((one) => one === noun);
  if (!data || !labels) return undefined;
  const orders = labels.split(' ').map((label) => {
    const [auction = '', offer = '1'] = label.split('#');
    return { auction, offer: Number(offer) };
  });
  return { data, orders };
}
