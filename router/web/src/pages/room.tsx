/** The room: one auction, live. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { formatMoney } from '../core/money';
import { href } from '../core/routes';
import { rushWords } from '../core/terms';
import type { Auction } from '../core/types';
import { locale, reason, t, tn } from '../i18n';
import { isModerator, users } from '../net/session';
import { Room } from '../state/room';
import { Bidders } from '../ui/admission';
import { BidPanel } from '../ui/bidpanel';
import { Chat } from '../ui/chat';
import { CountdownView } from '../ui/countdown';
import { Gallery } from '../ui/gallery';
import { Back, Eye } from '../ui/icons';
import { LinkState } from '../ui/link';
import { BidLog, sellerName } from '../ui/log';
import { Reactions } from '../ui/reactions';
import { Player, Replay, type Watched } from '../ui/replay';
import { Video } from '../ui/video';
import { WatchStar } from '../ui/watch';
import Missing from './missing';
import '../styles/room.css';

/** How long a passing remark stays. */
const NOTICE_MS = 5_000;

export default function RoomPage({ id = '' }: { id?: string }) {
  const room = useMemo(() => new Room(id), [id]);
  useEffect(() => () => room.end(), [room]);
  const auction = room.auction.value;
  const [again, watchAgain] = useState<Watched>();
  useEffect(() => {
    document.title = auction ? `${auction.title} · Rushroom` : 'Rushroom';
  }, [auction?.title]);
  const problem = room.notice.value;
  useEffect(() => {
    if (!problem) return undefined;
    const timer = window.setTimeout(() => {
      room.notice.value = undefined;
    }, NOTICE_MS);
    return () => window.clearTimeout(timer);
  }, [problem]);
  if (room.missing.value && !auction) return <Missing />;
  if (!auction) {
    return (
      <div class="loading">
        <h1 tabIndex={-1} class="quiet">{t('room.loading')}</h1>
        <p role="status"><span class="spinner" aria-hidden="true" />{t('room.loading')}…</p>
        <LinkState room={room} />
      </div>
    );
  }
  const { events, viewers } = room.feed.value;
  const own = users.seller.value?.id === auction.seller;
  return (
    <div class="room" data-testid="room" data-phase={auction.phase} data-seq={auction.seq} data-bids={auction.bids}>
      <div class="room-head">
        <a class="back" href="/"><Back />{t('room.back')}</a>
        <LinkState room={room} />
      </div>
      <div class="stage">
        {again ? <Player key={again.tape.playlist} watched={again} title={auction.title} /> : <Video auction={auction} room={room} />}
        <div class="title-line">
          <h1 tabIndex={-1}>{auction.title}</h1>
          <p class="sub">
            <span>{t('room.seller')} <strong>{sellerName(auction.seller)}</strong></span>
            <span class="watching"><Eye />{tn('room.viewers', viewers)}</span>
            {!own && <WatchStar id={auction.id} />}
          </p>
          {auction.again_of != null && <p class="sub"><a href={href({ page: 'room', id: auction.again_of })} data-testid="earlier-auction">{t('room.again')}</a></p>}
        </div>
        <Gallery goods={room.media.value} />
        {auction.phase !== 'closed' && <Reactions room={room} />}
        {auction.phase === 'closed' && <Replay auction={auction} me={room.me.value?.id} watched={again} watch={watchAgain} />}
      </div>
      <aside class="desk" aria-label={t('room.price')}>
        <div class="panel desk-panel">
          <CountdownView room={room} />
          {own && auction.phase !== 'closed' && <p class="banner">{t('room.ownItem')} <a href={`/studio/${auction.id}`}>{t('room.toStudio')}</a></p>}
          <BidPanel room={room} />
        </div>
        {problem && <p class="banner warn" role="status" data-testid="notice">{reason(problem.code, problem)}</p>}
        <Chat room={room} />
        {isModerator.value && <Bidders auction={auction} />}
      </aside>
      <div class="below">
        <BidLog auction={auction} events={events} me={room.me.value?.id} />
        <About auction={auction} />
      </div>
    </div>
  );
}

function About({ auction }: { auction: Auction }) {
  return (
    <section class="panel about">
      {auction.description !== '' && (
        <>
          <h2>{t('room.about')}</h2>
          <p class="prose">{auction.description}</p>
        </>
      )}
      <h2>{t('room.rules')}</h2>
      <Rules auction={auction} />
    </section>
  );
}

export function Rules({ auction }: { auction: Auction }) {
  const { rush, soft_close: soft } = auction;
  const words = rush && rushWords(rush);
  return (
    <ul class="rules">
      {words && <li>{t('room.rule.rush', { per: words.perPercent, most: words.most, floor: words.floorS })}</li>}
      {!rush && !soft && <li>{t('room.rule.fixed')}</li>}
      {auction.buy_now != null && <li>{t('room.rule.buyNow', { amount: formatMoney(auction.buy_now, auction.currency, locale.value) })}</li>}
      {auction.approval && <li>{t('room.rule.approval')}</li>}
      {soft && <li>{t('room.rule.soft', { window: soft.window_ms / 1000, reset: soft.reset_to_ms / 1000, n: soft.extensions_max })}</li>}
    </ul>
  );
}
