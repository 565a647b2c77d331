/**
 * The frame that shows and stand-alone auctions share. On a phone everything lies over a full-screen video. Wider
 * screens put bidding and chat beside the video, and the widest also the lots and details, which are sheets otherwise.
 */
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isMember } from '../../core/names';
import { href } from '../../core/routes';
import { isRehearsal } from '../../core/show';
import { compact, t, tn } from '../../i18n';
import type { ReportTarget } from '../../net/social';
import type { Channel } from '../../state/channel';
import { openSignIn, useImmersive, useTitle } from '../../state/chrome';
import { mayHavePhoto } from '../../state/mine';
import { closeSheet, openSheet, sheetValue, WIDE_ROOM } from '../../state/sheets';
import { Chat } from '../chat';
import { FollowButton } from '../follow';
import { Back, Bag, Brand, Eye, Flag, Forward, Info, Share, Up } from '../icons';
import { Avatar } from '../kit/avatar';
import { dialogTheme } from '../kit/dialog';
import { lazy } from '../kit/lazy';
import { share } from '../kit/share';
import { toast } from '../kit/toast';
import { LinkState } from '../link';
import { sellerName } from '../log';
import { SellerReputation } from '../orders/aftersale/reputation';
import { useDockFocus } from './focus';
import { isFullScreen } from './fullscreen';
import { RoomMenu } from './menu';
import { Reactions } from './reactions';
import { RoomSheet } from './sheet';
import { slidesToBid, toggleSlideToBid } from './slide';
import { trackSwipe } from './swipe';
import { useMediaQuery, useVisualViewport } from './viewport';
import '../../styles/room.css';
import '../../styles/dock.css';

const ReportDialog = lazy(async () => (await import('../report')).ReportDialog);

export const openLots = (): void => openSheet('panel', 'lots');
const openDetails = (): void => openSheet('panel', 'details');

interface LayoutProps {
  room: Channel;
  title: string;
  seller: string;
  kind: ReportTarget['kind'];
  /** `data-*` attributes that describe the room's state. */
  state: Record<string, string | number | undefined>;
  stage: VNode;
  dock: VNode;
  details: VNode;
  lots?: { count: number; list: VNode };
  /** The open sheet of a queued lot or a checkout, which covers the panel. */
  sheet?: ComponentChildren;
  /** Drawn over the video. */
  children?: ComponentChildren;
}

export function RoomLayout({
  room,
  title,
  seller,
  kind,
  state,
  stage,
  dock,
  details,
  lots,
  sheet,
  children,
}: LayoutProps): VNode {
  const frame = useRef<HTMLDivElement>(null);
  const isPhone = useMediaQuery('(max-width: 720px) and (min-height: 480px), (max-width: 540px)');
  const isWide = useMediaQuery(WIDE_ROOM);
  const [isReporting, setReporting] = useState(false);
  const [wantsClear, setClear] = useState(false);
  useImmersive();
  useTitle(title);
  useVisualViewport(frame);
  useDockFocus(frame);
  useLayoutEffect(() => {
    dialogTheme.value = isPhone ? 'dark' : undefined;
    return () => void (dialogTheme.value = undefined);
  }, [isPhone]);
  const panel = sheetValue('panel');
  const showsLots = lots !== undefined && panel !== 'details';
  const content = showsLots ? lots.list : details;
  const panelTitle = t(showsLots ? 'show.lots' : 'room.details');
  const hasPanelSheet = !isWide && panel !== null;
  const isClear = isPhone && wantsClear && !isFullScreen.value;
  const tapStage = ({ target }: MouseEvent) => {
    const tapped = target as Element;
    // A button may already have replaced the icon that was tapped.
    if (!isPhone || !tapped.isConnected || tapped.closest('button, a, .player')) return;
    if (hasPanelSheet || sheet) closeSheet();
    else if (isFullScreen.value) return;
    // Otherwise the tap may only be meant to dismiss the keyboard or the menu.
    else if (isClear || !frame.current?.matches('[data-short], :has(.room-menu-items)')) setClear(!isClear);
  };
  const leaveFor = (step: 1 | -1) =>
    void import('../home/nextshow')
      .then(({ goToNeighbor }) => goToNeighbor(room.id, step))
      .catch(() => toast(t('reason.unavailable')));
  const canSwipe = isPhone && kind === 'show';
  const menu = [
    !isWide && { icon: <Info />, label: t('room.details'), testId: 'open-details', onChoose: openDetails },
    { icon: <Share />, label: t('share.action'), testId: 'share', onChoose: () => void share(title) },
    { icon: <Forward />, label: t('room.slide'), testId: 'slide', isOn: slidesToBid.value, onChoose: toggleSlideToBid },
    isPhone && {
      icon: <Eye />,
      label: t('room.clear'),
      testId: 'clear',
      isOn: isClear,
      onChoose: () => setClear(!isClear),
    },
    canSwipe && { icon: <Up />, label: t('show.nextLive'), testId: 'next-show', onChoose: () => leaveFor(1) },
    { icon: <Flag />, label: t('report.action'), testId: 'open-report', onChoose: () => setReporting(true) },
  ];
  return (
    <>
      <div
        ref={frame}
        class={`room ${isPhone ? 'room-phone' : 'room-columns'}`}
        data-theme={isPhone ? 'dark' : undefined}
        data-testid="room"
        data-clear={isClear}
        data-full={isFullScreen.value}
        onTouchStart={canSwipe && !hasPanelSheet && !sheet ? (event) => trackSwipe(event, leaveFor) : undefined}
        {...state}
      >
        <Header room={room} title={title} seller={seller} isPhone={isPhone} />
        <div class="room-stage" data-theme="dark" onClick={tapStage}>
          {stage}
        </div>
        <section
          class="room-dock"
          tabIndex={-1}
          aria-label={t('room.bidding')}
          data-theme={isFullScreen.value ? 'dark' : undefined}
        >
          {isRehearsal(room.id) && (
            <p class="banner warn dock-rehearsal" data-testid="rehearsal">
              {t('room.rehearsal')}
            </p>
          )}
          {dock}
        </section>
        <div class="room-chat">
          <Chat room={room} overlay={isPhone} />
        </div>
        <div class="room-rail" role="group" aria-label={t('room.actions')} data-theme="dark">
          <RoomMenu items={menu} />
          {!isWide && lots && <LotsButton count={lots.count} />}
          {!room.isOver.value && <Reactions room={room} />}
        </div>
        {isWide && (
          <div class="room-side">
            {lots && (
              <div class="tabs">
                <button type="button" aria-pressed={showsLots} data-testid="open-lots" onClick={openLots}>
                  {t('show.lots')}
                </button>
                <button type="button" aria-pressed={!showsLots} data-testid="open-details" onClick={openDetails}>
                  {t('room.details')}
                </button>
              </div>
            )}
            <section key={String(showsLots)} class="room-panel" aria-label={panelTitle} tabIndex={0}>
              {content}
            </section>
          </div>
        )}
        {children}
        {hasPanelSheet && (
          <RoomSheet key={panel} title={panelTitle} testId="room-sheet" isTall={showsLots}>
            {content}
          </RoomSheet>
        )}
        {sheet}
      </div>
      {isReporting && <ReportDialog target={{ kind, id: room.id }} name={title} onClose={() => setReporting(false)} />}
    </>
  );
}

export function RoomLoading({ room }: { room: Channel }): VNode {
  useImmersive();
  return (
    <div class="room-loading">
      <h1 tabIndex={-1}>
        <span class="spinner" aria-hidden="true" />
        {t('room.loading')}
      </h1>
      {room.link.value !== 'busy' && <LinkState room={room} />}
      <a class="link" href="/">
        {t('room.back')}
      </a>
    </div>
  );
}

function Header({
  room,
  title,
  seller,
  isPhone,
}: Pick<LayoutProps, 'room' | 'title' | 'seller'> & { isPhone: boolean }): VNode {
  const name = sellerName(seller);
  const me = room.me.value;
  const { viewers } = room.feed.value;
  return (
    <div class="room-head">
      <a class="icon-button room-home" href="/" aria-label={t('room.back')}>
        {isPhone ? <Back /> : <Brand />}
      </a>
      <div class="room-seller">
        <Avatar id={seller} name={name} size={isPhone ? 34 : 38} photo />
        <div>
          {isMember(seller) ? (
            <a class="truncate" href={href({ page: 'seller', id: seller })}>
              {name}
            </a>
          ) : (
            <strong class="truncate">{name}</strong>
          )}
          <SellerReputation seller={seller} />
          <h1 class="truncate" tabIndex={-1}>
            {title}
          </h1>
        </div>
        <FollowButton seller={seller} small />
      </div>
      <LinkState room={room} />
      <p class="room-viewers money" data-testid="viewers" data-count={viewers} hidden={room.isOver.value}>
        <Eye />
        <span aria-hidden="true">{compact(viewers)}</span>
        <span class="quiet">{tn('room.viewers', viewers)}</span>
      </p>
      {!isPhone &&
        (me ? (
          <a class="room-account" href="/me" data-testid="whoami" data-user={me.id}>
            <Avatar id={me.id} name={me.name} size={28} photo={mayHavePhoto()} />
            <span class="truncate">{me.name}</span>
          </a>
        ) : (
          <button type="button" class="button small ink" onClick={() => openSignIn()}>
            {t('signin.title')}
          </button>
        ))}
    </div>
  );
}

function LotsButton({ count }: { count: number }): VNode {
  return (
    <button type="button" class="rail-button" data-testid="open-lots" onClick={openLots}>
      <span class="rail-icon">
        <Bag />
      </span>
      {t('show.lots')}
      {count > 0 && <span class="rail-count">{count}</span>}
    </button>
  );
}
