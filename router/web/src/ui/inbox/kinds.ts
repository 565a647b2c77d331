/** The heading and icon of each kind of activity. A kind in the OpenAPI document that lacks either does not compile. */
import type { VNode } from 'preact';
import type { Key } from '../../i18n';
import type { InboxItem } from '../../net/inbox';
import {
  Bell,
  Bolt,
  Box,
  Camera,
  Check,
  Close,
  CreditCard,
  Flag,
  Send,
  Tag,
  Trophy,
  Truck,
  Up,
  Warning,
} from '../icons';

type ActivityKind = InboxItem['kind'];
interface ActivityStyle {
  Icon: () => VNode;
  tone?: 'good' | 'warn' | 'bad';
}

const STYLES: Record<ActivityKind, ActivityStyle> = {
  show_scheduled: { Icon: Bell },
  show_rescheduled: { Icon: Bell, tone: 'warn' },
  show_canceled: { Icon: Close },
  show_started: { Icon: Camera, tone: 'good' },
  dispute_queued: { Icon: Flag, tone: 'warn' },
  work_queued: { Icon: Flag, tone: 'warn' },
  won: { Icon: Trophy, tone: 'good' },
  payment_due: { Icon: Trophy, tone: 'warn' },
  offered: { Icon: Tag, tone: 'warn' },
  payment_held: { Icon: Warning, tone: 'warn' },
  payment_declined: { Icon: CreditCard, tone: 'bad' },
  payment_rejected: { Icon: Warning, tone: 'bad' },
  payment_confirmed: { Icon: Check, tone: 'good' },
  receipt: { Icon: CreditCard },
  shipped: { Icon: Truck },
  delivered: { Icon: Box },
  refunded: { Icon: CreditCard },
  pre_bid_discarded: { Icon: Warning, tone: 'warn' },
  sold: { Icon: Tag, tone: 'good' },
  payout_account_needed: { Icon: Warning, tone: 'bad' },
  payment_reported: { Icon: CreditCard, tone: 'warn' },
  payment_received: { Icon: Box, tone: 'good' },
  address_changed: { Icon: Truck, tone: 'warn' },
  paid_out: { Icon: Check, tone: 'good' },
  bank_account_changed: { Icon: Warning, tone: 'bad' },
  payout_returned: { Icon: Warning, tone: 'bad' },
  chargeback: { Icon: Flag, tone: 'bad' },
  canceled: { Icon: Close },
  message: { Icon: Send },
  dispute_opened: { Icon: Flag, tone: 'bad' },
  refund_offered: { Icon: CreditCard, tone: 'warn' },
  refund_offer_declined: { Icon: Close, tone: 'warn' },
  withdrawal_receipt: { Icon: Check, tone: 'good' },
  buyer_canceled: { Icon: Warning, tone: 'bad' },
  return_requested: { Icon: Box, tone: 'warn' },
  return_shipped: { Icon: Truck },
  return_arrived: { Icon: Box, tone: 'warn' },
  return_closed: { Icon: Close },
  return_accepted: { Icon: Check, tone: 'good' },
  dispute_resolved: { Icon: Flag },
  identity_required: { Icon: Warning, tone: 'warn' },
  identity_overdue: { Icon: Warning, tone: 'bad' },
  identity_verified: { Icon: Check, tone: 'good' },
  identity_rejected: { Icon: Close, tone: 'bad' },
  application_approved: { Icon: Check, tone: 'good' },
  application_rejected: { Icon: Close },
  lot_due: { Icon: Bell },
  lot_lost: { Icon: Tag },
  reserve_not_met: { Icon: Tag },
  lot_canceled: { Icon: Close },
};

/** These matter only for minutes, so they are banners that the inbox does not keep. */
const TRANSIENT_STYLES = new Map<string, ActivityStyle>([
  ['outbid', { Icon: Up, tone: 'bad' }],
  ['restored', { Icon: Up, tone: 'good' }],
  ['begun', { Icon: Bolt, tone: 'good' }],
  ['live', STYLES.show_started],
]);

const isKnown = (kind: string): kind is ActivityKind => Object.hasOwn(STYLES, kind);

/** Takes any string, because a page that stays open through an upgrade receives the newer server's kinds. */
export function appearanceOf(kind: string): ActivityStyle & { heading: Key } {
  if (!isKnown(kind)) return { heading: 'inbox.kind.other', Icon: Bell, ...TRANSIENT_STYLES.get(kind) };
  return { heading: `inbox.kind.${kind}`, ...STYLES[kind] };
}
