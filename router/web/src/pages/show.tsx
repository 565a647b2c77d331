/** The room of a show: the lobby, lot after lot with the results between them, and the replay once it has ended. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { href } from '../core/routes';
import {
  lastClosed,
  listedLots,
  type Lot,
  type NextShow,
  type Show,
  shownNumber,
  upcoming,
  withClaimedWinner,
  withErasedWinner,
  wonBy,
} from '../core/show';
import { t, tn, when, withStrings } from '../i18n';
import { isClaimedBy } from '../net/orders';
import { usePaymentSetup } from '../state/payments';
import { closeSheet, sheetValue } from '../state/sheets';
import { ShowRoom } from '../state/show';
import { erasedWins, useWinOrders } from '../state/wins';
import { announceNow } from '../ui/announce';
import { coverOf } from '../ui/cover';
import { LobbyActions } from '../ui/home/saveshow';
import { Forward, Trophy, Warning } from '../ui/icons';
import { lazy } from '../ui/kit/lazy';
import { userName } from '../ui/kit/names';
import { progressOf, WinLink, WinStatus } from '../ui/payments/win';
import { ComingLots } from '../ui/room/coming';
import { LotDock, SignInButton } from '../ui/room/dock';
import { useResultAnnouncements } from '../ui/room/feedback';
import { CardPrompt, Readiness } from '../ui/room/readiness';
import { openLots, RoomLayout, RoomLoading } from '../ui/room/layout';
import { LotList, UpNext } from '../ui/room/lots';
import { Player, ReplayButtons, useRecordings, type Watched } from '../ui/room/replay';
import { Celebration, LastBid, Outcome } from '../ui/room/result';
import { RoomSheet } from '../ui/room/sheet';
import { Video } from '../ui/room/video';
import Missing from './missing';

const QueuedLot = lazy(async () => (await withStrings(import('../ui/room/queuedlot'), 'prebid')).QueuedLot);
const ShowDetails = lazy(async () => (await import('../ui/room/showdetails')).ShowDetails);
const RoomCheckout = lazy(
  async () => (await withStrings(import('../ui/room/checkout'), 'orders', 'aftersale', 'pages')).RoomCheckout,
);

export default function ShowPage({ id = '' }: { id?: string }): VNode {
  const room = useMemo(() => new ShowRoom(id), [id]);
  useEffect(() => () => room.end(), [room]);
  const show = room.show.value;
  if (show) return <ShowView room={room} show={show} />;
  return room.missing.value ? <Missing /> : <RoomLoading room={room} />;
}

function ShowView({ room, show: sent }: { room: ShowRoom; show: Show }): VNode {
  const me = room.me.value?.id;
  const claimed = sent.lots.map((one) => withClaimedWinner(one, me, isClaimedBy));
  const show = { ...sent, lots: claimed.map((one) => withErasedWinner(one, erasedWins.value)) };
  const [watched, watch] = useState<Watched | undefined>(undefined);
  const isEnded = show.phase === 'ended';
  const found = useRecordings(room);
  const lot = room.lot.value;
  const auction = lot?.auction.value;
  const terms = lot?.terms.value;
  // Loaded now, or the whole audience would request it when the first lot starts.
  usePaymentSetup();
  const current = listedLots(show).find((one) => one.auction === show.current);
  const wins = wonBy(show.lots, me);
  const allWins = wonBy(claimed, me);
  useWinOrders(allWins, me, show.current);
  const hasFailedCharge = wins.some((win) => progressOf(win) === 'failed');
  const keptWins = wins.filter((win) => progressOf(win) !== 'canceled');
  const sheet = useSheet(show, me);
  useResultAnnouncements(show.lots, me);
  useEffect(() => void (isEnded && announceNow(t('show.ended'))), [isEnded]);
  useEffect(() => current && announceNow(t('say.lot', { title: current.title })), [current?.auction]);

  // Other lots may have run while the connection was lost.
  const lastBid = lot && <LastBid room={lot} namesLot={lot.id !== lastClosed(show)?.auction} />;
  const stage = watched ? (
    <Player key={watched.tape.playlist} watched={watched} title={show.title} />
  ) : (
    <Video
      room={room}
      title={show.title}
      cover={current?.cover ?? show.cover}
      stream={isEnded ? undefined : show.stream?.id}
      isBetweenLots={show.current == null}
    >
      {show.phase === 'upcoming' && <Lobby show={show} />}
    </Video>
  );
  const dock = isEnded ? (
    <Ended show={show} wins={keptWins} next={room.next.value}>
      {lastBid}
      <ReplayButtons found={found} watched={watched} onWatch={watch} />
    </Ended>
  ) : lot && current && auction?.id === current.auction ? (
    <LotDock
      key={lot.id}
      room={lot}
      auction={auction}
      terms={terms}
      cover={current.cover ?? coverOf(lot.media.value ?? [])}
      studioPath={href({ page: 'studioShow', id: show.id })}
      position={t('show.lot', { n: shownNumber(current) })}
    />
  ) : (
    <BetweenLots show={show} next={current ?? upcoming(show)[0]} me={me}>
      {lastBid}
    </BetweenLots>
  );
  const state = {
    'data-show': show.phase,
    'data-lot': auction?.id,
    'data-phase': auction?.phase,
    'data-seq': auction?.seq,
    'data-bids': auction?.bids,
  };
  const lots = { count: upcoming(show).length, list: <LotList show={show} me={me} /> };
  return (
    <RoomLayout
      room={room}
      kind="show"
      title={show.title}
      seller={show.seller}
      state={state}
      stage={stage}
      dock={dock}
      details={<ShowDetails room={room} show={show} terms={terms} />}
      lots={lots}
      sheet={sheet}
    >
      {keptWins.length > 0 && !isEnded && (
        <button
          type="button"
          class="button small room-wins"
          data-testid="wins"
          data-failed={hasFailedCharge}
          onClick={openLots}
        >
          {hasFailedCharge ? (
            <>
              <Warning />
              {t('win.attention')}
            </>
          ) : (
            <>
              <Trophy />
              {tn('room.wins', keptWins.length)}
            </>
          )}
        </button>
      )}
      {keptWins.length === 0 &&
        !isEnded &&
        !show.rehearsal &&
        me !== show.seller &&
        (auction ?? show).bidder_level !== 'card' && <CardPrompt />}
      <Celebration key={me} wins={allWins} isShowRunning={!isEnded} />
    </RoomLayout>
  );
}

/** The sheet that the URL names. A lot's sheet closes when the lot leaves the queue, which uncovers its bid controls. */
function useSheet(show: Show, me: string | undefined): VNode | undefined {
  const [lotId, wonId] = [sheetValue('lot'), sheetValue('checkout')];
  const queued = show.phase === 'ended' ? undefined : upcoming(show).find((lot) => lot.auction === lotId);
  const won = wonBy(show.lots, me).find((lot) => lot.auction === wonId);
  const isOutdated = lotId !== null && !queued;
  useEffect(() => void (isOutdated && closeSheet()), [isOutdated]);
  if (won) {
    return (
      <RoomSheet key={won.auction} title={t('checkout.title')} testId="checkout-sheet" isTall>
        <RoomCheckout lot={won.auction} />
      </RoomSheet>
    );
  }
  return (
    queued && (
      <RoomSheet key={queued.auction} title={queued.title} testId="lot-sheet" isTall>
        <QueuedLot show={show} lot={queued} />
      </RoomSheet>
    )
  );
}

function Lobby({ show }: { show: Show }): VNode {
  const startsAt = show.start_at_ms;
  return (
    <div class="lobby" data-testid="lobby">
      <p class="badge accent">
        {startsAt != null && startsAt > Date.now() ? t('room.startsAt', { when: when(startsAt) }) : t('show.soon')}
      </p>
      <p class="lobby-title clamp">{show.title}</p>
      {show.description !== '' && <p class="clamp">{show.description}</p>}
    </div>
  );
}

interface BetweenLotsProps {
  show: Show;
  next: Lot | undefined;
  me: string | undefined;
  /** Shown under the last lot's outcome. */
  children: ComponentChildren;
}

function BetweenLots({ show, next, me, children }: BetweenLotsProps): VNode {
  const last = lastClosed(show);
  const guests = (show.bidder_level ?? 'anyone') === 'anyone';
  return (
    <div class="dock-stack">
      {last && <Outcome key={last.auction} lot={last} me={me} isForfeited={progressOf(last) === 'canceled'} />}
      {children}
      {last && me !== undefined && last.winner === me && (
        <>
          <WinStatus lot={last} isShowRunning />
          {progressOf(last) !== 'paid' && progressOf(last) !== 'charging' && <WinLink lot={last} isShowRunning />}
        </>
      )}
      {next && <UpNext lot={next} isFirst={!last} />}
      {show.phase === 'upcoming' && !show.rehearsal && me !== show.seller && <LobbyActions show={show} />}
      {me === undefined ? (
        <SignInButton guests={guests} />
      ) : me === show.seller ? (
        <a class="button big soft" href={href({ page: 'studioShow', id: show.id })}>
          {t('room.toStudio')}
        </a>
      ) : (
        <Readiness guests={guests} level={show.bidder_level}>
          {next?.status === 'queued' && <ComingLots show={show} next={next} me={me} />}
          <p class="dock-waiting">{t(next ? 'show.waiting' : last ? 'show.noMoreLots' : 'show.noLots')}</p>
        </Readiness>
      )}
    </div>
  );
}

/** It is neither loaded lazily nor has a cover, because the whole audience would request them at once. */
function NextShowLink({ next }: { next: NextShow }): VNode {
  const start = next.start_at_ms;
  return (
    <a class="dock-item next-show" href={href({ page: 'show', id: next.id })} data-testid="after-show">
      <span class="dock-item-text">
        <span class="up-next-label">{start ? `${t('show.nextShow')} · ${when(start)}` : t('home.watch')}</span>
        <strong class="clamp">{next.title}</strong>
        <span class="dock-facts">{userName(next.seller, next.seller_name)}</span>
      </span>
      <Forward />
    </a>
  );
}

interface EndedProps {
  show: Show;
  wins: Lot[];
  next: NextShow | null | undefined;
  children: ComponentChildren;
}

function Ended({ show, wins, next, children }: EndedProps): VNode {
  const sold = show.lots.filter((lot) => lot.outcome === 'sold').length;
  const owed = wins.filter((win) => ['checkout', 'unpaid', 'failed'].includes(progressOf(win) ?? ''));
  // A checkout combines all wins, so that one payment covers them.
  const firstWin = owed.find((win) => progressOf(win) === 'checkout') ?? owed[0] ?? wins[0];
  return (
    <div class="dock-stack" data-testid="show-ended">
      <div>
        <h2>{t('show.ended')}</h2>
        {sold > 0 && <p class="muted">{tn('show.sold', sold)}</p>}
      </div>
      {next && <NextShowLink next={next} />}
      {firstWin ? (
        <div class="dialog-actions">
          <button type="button" class="button soft" onClick={openLots}>
            <Trophy />
            {tn('room.wins', wins.length)}
          </button>
          <WinLink lot={firstWin} isShowRunning={false} />
        </div>
      ) : (
        <a class="button" href="/">
          {t('room.browse')}
        </a>
      )}
      {children}
    </div>
  );
}
