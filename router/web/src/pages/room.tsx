/** The room of a single auction. A lot that is still to be sold in a show leads to that show instead. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Feed } from '../core/feed';
import { hasLost, type Told } from '../core/order';
import { href } from '../core/routes';
import { asLot, withErasedWinner, wonBy } from '../core/show';
import type { Auction } from '../core/types';
import { t, withStrings } from '../i18n';
import { navigate } from '../state/navigation';
import { Room } from '../state/room';
import { closeSheet, sheetValue } from '../state/sheets';
import { erasedWins, useWinOrders } from '../state/wins';
import { coverOf } from '../ui/cover';
import { lazy } from '../ui/kit/lazy';
import { OrderCard } from '../ui/order';
import { LotDock } from '../ui/room/dock';
import { useResultAnnouncements } from '../ui/room/feedback';
import { RoomLayout, RoomLoading } from '../ui/room/layout';
import { Player, ReplayButtons, useRecordings, type Watched } from '../ui/room/replay';
import { Celebration, LastBid, Outcome } from '../ui/room/result';
import { RoomSheet } from '../ui/room/sheet';
import { Video } from '../ui/room/video';
import Missing from './missing';

const AuctionDetails = lazy(async () => (await import('../ui/room/auctiondetails')).AuctionDetails);
const ScheduledPreBid = lazy(async () => (await withStrings(import('../ui/room/prebid'), 'prebid')).ScheduledPreBid);

export default function RoomPage({ id = '' }: { id?: string }): VNode {
  const room = useMemo(() => new Room(id), [id]);
  useEffect(() => () => room.end(), [room]);
  const auction = room.auction.value;
  const show = room.show.value;
  const leadsToShow = show !== undefined && auction?.phase !== 'closed';
  useEffect(() => {
    if (leadsToShow) navigate(`${href({ page: 'show', id: show.id })}?lot=${encodeURIComponent(id)}`, { replace: true });
  }, [leadsToShow]);
  if (auction) return <AuctionRoom room={room} auction={auction} show={show} />;
  return room.missing.value && !leadsToShow ? <Missing /> : <RoomLoading room={room} />;
}

function AuctionRoom({ room, auction, show }: { room: Room; auction: Auction; show: Feed['show'] }): VNode {
  const [watched, watch] = useState<Watched | undefined>(undefined);
  const isClosed = auction.phase === 'closed';
  const found = useRecordings(room);
  const me = room.me.value?.id;
  const cover = coverOf(room.media.value ?? []);
  const terms = room.terms.value;
  const wins = wonBy([{ ...asLot(auction), cover: cover ?? null }], me);
  useWinOrders(wins, me);
  useResultAnnouncements([asLot(auction)], me);
  const [isPreBidding, isScheduled] = [sheetValue('lot') !== null, auction.phase === 'scheduled'];
  useEffect(() => void (isPreBidding && !isScheduled && !show && closeSheet()), [isPreBidding, isScheduled]);
  const sheet = isPreBidding && isScheduled && (
    <RoomSheet title={t('room.preBid')} testId="lot-sheet"><ScheduledPreBid auction={auction} /></RoomSheet>
  );
  const showLink = show && <a class="link" href={href({ page: 'show', id: show.id })}>{t('room.toShow', { title: show.title })}</a>;
  const stage = watched ? <Player key={watched.tape.playlist} watched={watched} title={auction.title} />
    : <Video room={room} title={auction.title} cover={cover} stream={isClosed || auction.phase === 'draft' ? undefined : auction.stream?.id} />;
  const dock = isClosed ? (
    <div class="dock-stack">
      <Result key={me} room={room} auction={auction} />
      <ReplayButtons found={found} watched={watched} onWatch={watch} />
      {showLink}
    </div>
  ) : <LotDock room={room} auction={auction} cover={cover} terms={terms} studioPath={href({ page: 'studio', id: auction.id })} />;
  const details = <AuctionDetails room={room} auction={auction} found={found} />;
  const state = { 'data-lot': auction.id, 'data-phase': auction.phase, 'data-seq': auction.seq, 'data-bids': auction.bids };
  return (
    <RoomLayout room={room} kind="auction" title={auction.title} seller={auction.seller} state={state} stage={stage} dock={dock} details={details} sheet={sheet}>
      {!watched && <Celebration key={me} wins={wins} isShowRunning={false} />}
    </RoomLayout>
  );
}

/** The outcome, and the order for those whom it concerns. */
function Result({ room, auction }: { room: Room; auction: Auction }): VNode {
  const [order, setOrder] = useState<Told>(undefined);
  const me = room.me.value?.id;
  const isParty = me === auction.seller || me === auction.leader;
  return (
    <>
      <Outcome lot={withErasedWinner(asLot(auction), erasedWins.value)} me={me} isForfeited={me !== undefined && hasLost(order, me)} />
      <LastBid room={room} />
      {auction.cancel_reason && <p class="muted small" data-testid="why">{t('room.cancelledWhy', { why: auction.cancel_reason })}</p>}
      {auction.outcome === 'sold' && <OrderCard auction={auction.id} hat={room.hat} isParty={isParty} winner={auction.leader} onChange={setOrder} />}
      {!isParty && !order && <a class="button" href="/">{t('room.browse')}</a>}
    </>
  );
}
