/** The sheet of a lot that is waiting in a show's queue: its photos and terms, a reminder and a pre-bid. */
import type { VNode } from 'preact';
import { type Lot, lotNumber, type Show, upcoming } from '../../core/show';
import { money, t, tn } from '../../i18n';
import { getLotDetails } from '../../net/prebids';
import { users } from '../../net/session';
import { usePolling } from '../../state/polling';
import { ErrorLine, SkeletonRows } from '../kit/states';
import { RemindButton } from '../remind';
import { SellerDetails } from '../identity/lazy';
import { Rules } from './details';
import { Gallery } from './gallery';
import { PreBidSection } from './prebid';
import { SaleTermsSection, TermsLine } from './terms';

/** The show's feed reports a new title, price or cover, but no other edit. */
const POLL_MS = 60_000;

export function QueuedLot({ show, lot }: { show: Show; lot: Lot }): VNode {
  const { auction: id, title, start_price: startPrice, currency, cover } = lot;
  const load = (signal: AbortSignal) => getLotDetails(show.id, id, signal);
  const {
    data: details,
    setData: setDetails,
    hasFailed,
    reload,
  } = usePolling(POLL_MS, load, [id, title, startPrice, cover]);
  if (!details && !hasFailed) return <SkeletonRows count={2} />;
  if (!details) {
    return (
      <div class="page-end">
        <ErrorLine text={t('lot.loadFailed')} />
        <button type="button" class="button soft" onClick={reload}>
          {t('ui.retry')}
        </button>
      </div>
    );
  }
  const { auction, media, ...terms } = details;
  const refreshMedia = async () => {
    const latest = await getLotDetails(show.id, id);
    setDetails(latest);
    return latest.media.length !== media.length || latest.media.some((item, index) => item.id !== media[index]?.id);
  };
  const ahead = upcoming(show).indexOf(lot);
  return (
    <>
      <section class="room-section queued-lot" data-lot={id}>
        <Gallery goods={media} />
        <div class="queued-lot-facts">
          <div>
            <p class="dock-facts">
              {t('show.lot', { n: lotNumber(show, id) ?? '' })}
              {` · ${ahead === 0 ? t('show.upNext') : tn('lot.ahead', ahead)}`}
            </p>
            <p class="queued-lot-price money">{t('show.startsAt', { amount: money(auction.start_price, currency) })}</p>
          </div>
          {users.bidder.value?.id !== show.seller && !show.rehearsal && <RemindButton lot={id} />}
          <TermsLine terms={terms} />
        </div>
      </section>
      <PreBidSection auction={auction} onRefused={reload} refreshMedia={refreshMedia} />
      <section class="room-section">
        <h2>{auction.title}</h2>
        {auction.description !== '' && <p class="room-prose">{auction.description}</p>}
      </section>
      <SaleTermsSection terms={terms} isInShow isSeller={false} />
      {terms.seller_identity && <SellerDetails identity={terms.seller_identity} class="room-section" />}
      <section class="room-section">
        <h2>{t('room.rules')}</h2>
        <Rules auction={auction} />
      </section>
    </>
  );
}
