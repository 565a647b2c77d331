/** An auction's photos, description, rules and bid history, and the technical details that most shoppers never need. */
import type { ComponentChildren, VNode } from 'preact';
import { heldMs } from '../../core/feed';
import type { SaleTerms } from '../../core/order';
import { href } from '../../core/routes';
import { increment, rushWords } from '../../core/terms';
import type { Auction } from '../../core/types';
import { money, t } from '../../i18n';
import { isModerator } from '../../net/session';
import type { Channel } from '../../state/channel';
import type { Room } from '../../state/room';
import { Bidders } from '../admission';
import { Gauge } from '../icons';
import { BidLog } from '../log';
import { formatSpan } from '../words';
import { SellerDetails } from '../identity/lazy';
import { Gallery } from './gallery';
import { SaleTermsSection } from './terms';

interface ItemDetailsProps {
  room: Room;
  auction: Auction;
  terms: SaleTerms | undefined;
  /** The id of the lot's show. */
  show: string | undefined;
  children?: ComponentChildren;
}

export function ItemDetails({ room, auction, terms, show, children }: ItemDetailsProps): VNode {
  return (
    <>
      <section class="room-section">
        <Gallery goods={room.originalMedia.value ?? room.media.value} />
        <h2>{auction.title}</h2>
        {auction.description !== '' && <p class="room-prose">{auction.description}</p>}
        {auction.relist_of != null && (
          <a class="link" href={href({ page: 'room', id: auction.relist_of })} data-testid="earlier-auction">
            {t('room.again')}
          </a>
        )}
        {children}
      </section>
      <SaleTermsSection terms={terms} isInShow={show !== undefined} isSeller={room.me.value?.id === auction.seller} />
      {terms?.seller_identity && <SellerDetails identity={terms.seller_identity} class="room-section" />}
      <section class="room-section">
        <h2>{t('room.rules')}</h2>
        <Rules auction={auction} />
      </section>
      <BidLog auction={auction} events={room.feed.value.events} me={room.me.value?.id} />
      {isModerator.value && <Bidders auction={auction} />}
    </>
  );
}

export function Rules({ auction }: { auction: Auction }): VNode {
  const { rush, soft_close: soft, buy_now: buyNow, currency } = auction;
  const cut = rush && rushWords(rush);
  return (
    <ul class="room-rules">
      {cut && <li>{t('room.rule.rush', { per: cut.perPercent, most: cut.most, floor: cut.floorS })}</li>}
      {soft && (
        <li>
          {t('room.rule.soft', {
            window: soft.window_ms / 1000,
            reset: soft.reset_to_ms / 1000,
            n: soft.extensions_max,
          })}
        </li>
      )}
      {!rush && !soft && <li>{t('room.rule.fixed')}</li>}
      <li>{t('room.rule.increment', { amount: money(increment(auction.increments, auction.price), currency) })}</li>
      {buyNow != null && <li>{t('room.rule.buyNow', { amount: money(buyNow, currency) })}</li>}
      {auction.approval && <li>{t('room.rule.approval')}</li>}
    </ul>
  );
}

export function TechnicalDetails({ channel, lot }: { channel: Channel; lot: Room | undefined }): VNode {
  const node = channel.connection.node.value;
  const meter = channel.meter.value;
  const auction = lot?.auction.value;
  const errorMs = lot?.clockKnown.value ? lot.clockErr.value : undefined;
  const held = heldMs(lot?.feed.value.events ?? []);
  return (
    <details class="disclosure room-technical" data-testid="technical">
      <summary>{t('room.technical')}</summary>
      <div class="room-section">
        <dl class="facts">
          {node && (
            <>
              <dt>{t('room.server')}</dt>
              <dd>{t('link.via', { region: node.region, node: node.node })}</dd>
            </>
          )}
          {errorMs !== undefined && (
            <>
              <dt>{t('room.clockErr')}</dt>
              <dd>±{t('delay.ms', { ms: Math.max(1, Math.ceil(errorMs)) })}</dd>
            </>
          )}
          {lot?.clockKnown.value && auction?.phase === 'live' && (
            <>
              <dt>{t('room.allowance')}</dt>
              <dd>{t('room.allowanceValue', { ms: lot.allowanceMs.value })}</dd>
            </>
          )}
          {held > 0 && (
            <>
              <dt>{t('room.heldTotal')}</dt>
              <dd data-testid="held-total">{formatSpan(held)}</dd>
            </>
          )}
          {auction && (
            <>
              <dt>{t('room.hash')}</dt>
              <dd>
                <samp>{auction.h}</samp>
              </dd>
            </>
          )}
        </dl>
        {meter && (
          <button
            type="button"
            class="chip"
            aria-pressed={meter.isShown.value}
            aria-keyshortcuts="d"
            data-testid="delay-show"
            onClick={() => meter.toggle()}
          >
            <Gauge />
            {t('delay.show')}
          </button>
        )}
        {auction?.phase === 'closed' && (
          <>
            <a class="link" href={`/api/v1/auctions/${auction.id}/export`} download={`${auction.id}.jsonl`}>
              {t('room.proof')}
            </a>
            <p class="hint">
              {t('room.proofHow')} <code>rushroom verify {auction.id}.jsonl</code>
            </p>
          </>
        )}
      </div>
    </details>
  );
}
