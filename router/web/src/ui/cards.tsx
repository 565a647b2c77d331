/** Auctions as cards: picture, price, and the time that is left by our own clock. */
import { useRef } from 'preact/hooks';
import { formatLeft } from '../core/countdown';
import type { Listed, Seen } from '../core/home';
import { formatMoney } from '../core/money';
import { href } from '../core/routes';
import { locale, t, tn, when } from '../i18n';
import { Cover } from './cover';
import { useFrames } from './frame';
import { Camera } from './icons';
import { sellerName } from './log';
import '../styles/list.css';

export type { Seen };

export function Group({ title, items, live = false }: { title: string; items: Seen[]; live?: boolean }) {
  if (items.length === 0) return null;
  return (
    <section class="group">
      <h2>{live && <span class="live-dot" aria-hidden="true" />}{title} <span class="count">{items.length}</span></h2>
      <ul class="cards">
        {items.map((item) => <li key={item.auction.id}><Card {...item} /></li>)}
      </ul>
    </section>
  );
}

function Card({ auction, at }: Seen) {
  const money = (n: number) => formatMoney(n, auction.currency, locale.value);
  const sold = auction.outcome === 'sold';
  const label = auction.phase === 'closed' ? (sold ? t('card.final') : t(`outcome.${auction.outcome ?? 'unsold'}`))
    : auction.bids > 0 ? t('card.price') : t('card.startPrice');
  return (
    <article class={`card card-${auction.phase}`}>
      <div class="card-picture">
        <Cover id={auction.id} draft={auction.phase === 'draft'} known={auction.cover} />
        <div class="badges">
          <Phase auction={auction} />
          {Boolean(auction.stream) && auction.phase !== 'closed' && <span class="badge dark"><Camera />{t('card.video')}</span>}
        </div>
        {auction.phase === 'live' && <Left auction={auction} at={at} />}
      </div>
      <div class="card-body">
        <h3><a href={href({ page: 'room', id: auction.id })} aria-label={t('card.enter', { title: auction.title })}>{auction.title}</a></h3>
        <p class="card-seller">{sellerName(auction.seller)}</p>
        <dl class="card-price">
          <dt>{label}</dt>
          <dd class="money">{money(auction.bids > 0 ? auction.price : auction.start_price)}</dd>
          <dd class="card-bids">{auction.phase === 'scheduled' && auction.start_at_ms ? t('card.startsAt', { when: when(auction.start_at_ms) }) : tn('card.bids', auction.bids)}</dd>
        </dl>
      </div>
    </article>
  );
}

function Phase({ auction }: { auction: Listed }) {
  if (auction.phase === 'live') return <span class="badge live"><span class="live-dot" aria-hidden="true" />{t('video.live')}</span>;
  const tone = auction.outcome === 'sold' ? 'good' : 'plain';
  return <span class={`badge ${tone}`}>{auction.phase === 'closed' ? t(`outcome.${auction.outcome ?? 'unsold'}`) : t(`phase.${auction.phase}`)}</span>;
}

function Left({ auction, at }: Seen) {
  const ref = useRef<HTMLSpanElement>(null);
  useFrames(() => {
    const span = ref.current;
    if (!span) return;
    if (auction.ends_at == null || auction.now == null) {
      span.textContent = '';
      return;
    }
    const left = Math.max(0, auction.ends_at - auction.now - (performance.now() - at));
    const text = left === 0 ? t('phase.closing') : formatLeft(left);
    if (span.textContent !== text) span.textContent = text;
    span.classList.toggle('urgent', left < 10_000);
  }, true, [auction, at]);
  return <span class="card-left" role="timer" aria-live="off" aria-label={t('card.left')} ref={ref} />;
}
