/** Feedback on bids that is not visual: haptics, and announcements for screen readers. */
import { useEffect } from 'preact/hooks';
import { money, seconds, t } from '../../i18n';
import type { Room } from '../../state/room';
import { announce } from '../announce';

const PATTERNS_MS = { cut: [18], outbid: [60, 50, 60], won: [40, 60, 40, 60, 160] };

export function vibrate(kind: keyof typeof PATTERNS_MS): void {
  if ('vibrate' in navigator && !matchMedia('(prefers-reduced-motion: reduce)').matches)
    navigator.vibrate(PATTERNS_MS[kind]);
}

export function useBidFeedback(room: Room): void {
  const shown = room.shown.value;
  useEffect(() => {
    const auction = room.auction.peek();
    if (!auction || shown?.event.ty !== 'bid') return;
    const me = room.me.peek()?.id;
    const amount = money(shown.event.price, auction.currency);
    const cutMs = shown.event.cut_ms ?? 0;
    if (me && shown.fromLeader === me && shown.event.leader !== me) {
      announce(t('say.outbid', { amount }));
      vibrate('outbid');
      return;
    }
    announce(cutMs > 0 ? t('say.cut', { amount, s: seconds(cutMs) }) : t('say.bid', { amount }));
    // Only bidders feel the cut. A busy room would otherwise buzz every onlooker's phone all the time.
    if (cutMs > 0 && room.ownBids.peek().hasBid) vibrate('cut');
  }, [shown?.key]);
}
