/**
 * The frame that shows and stand-alone auctions share. On a phone everything lies over a full-screen video. Wider
 * screens put bidding and chat beside the video, and the widest also the lots and details, which are sheets otherwise.
 */
import type { ComponentChildren, VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { isMember } from '../../core/names';
import { href } from '../../core/routes';
import { compact, t, tn } from '../../i18n';
import type { ReportTarget } from '../../net/social';
import type { Channel } from '../../state/channel';
import { openSignIn, useImmersive, useTitle } from '../../state/chrome';
import { Chat } from '../chat';
import { FollowButton } from '../follow';
import { Back, Bag, Brand, Eye, Flag, Info, Share } from '../icons';
import { Avatar } from '../kit/avatar';
import { Sheet } from '../kit/dialog';
import { share } from '../kit/share';
import { LinkState } from '../link';
import { sellerName } from '../log';
import { SellerReputation } from '../orders/aftersale/reputation';
import { ReportDialog } from '../report';
import { Reactions } from './reactions';
import { useMediaQuery, useVisualViewport } from './viewport';
import '../../styles/room.css';
import '../../styles/dock.css';

export type Panel = 'lots' | 'details';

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
  /** The panel that the user last opened. */
  panel: Panel | undefined;
  onPanel: (panel: Panel | undefined) => void;
  /** Drawn over the video. */
  children?: ComponentChildren;
}

export function RoomLayout({ room, title, seller, kind, state, stage, dock, details, lots, panel, onPanel, children }: LayoutProps): VNode {
  const frame = useRef<HTMLDivElement>(null);
  const isPhone = useMediaQuery('(max-width: 720px) and (min-height: 480px), (max-width: 540px)');
  const isWide = useMediaQuery('(min-width: 1100px) and (min-height: 560px)');
  const [isReporting, setReporting] = useState(false);
  useImmersive();
  useTitle(title);
  useVisualViewport(frame);
  const shownPanel = panel ?? (lots ? 'lots' : 'details');
  const content = shownPanel === 'lots' ? lots?.list : details;
  const panelTitle = t(shownPanel === 'lots' ? 'show.lots' : 'room.details');
  return (
    <>
      <div ref={frame} class={`room ${isPhone ? 'room-phone' : 'room-columns'}`} data-theme={isPhone ? 'dark' : undefined} data-testid="room" {...state}>
        <Header room={room} title={title} seller={seller} isPhone={isPhone} />
        <div class="room-stage" data-theme="dark">{stage}</div>
        <section class="room-dock" aria-label={t('room.bidding')}>{dock}</section>
        <div class="room-chat"><Chat room={room} overlay={isPhone} /></div>
        <div class="room-rail" role="group" aria-label={t('room.actions')} data-theme="dark">
          <RailButton icon={<Flag />} label={t('report.action')} testId="open-report" onClick={() => setReporting(true)} />
          <RailButton icon={<Share />} label={t('share.action')} testId="share" onClick={() => void share(title)} />
          {!isWide && <RailButton icon={<Info />} label={t('room.details')} testId="open-details" onClick={() => onPanel('details')} />}
          {!isWide && lots && <RailButton icon={<Bag />} label={t('show.lots')} count={lots.count} testId="open-lots" onClick={() => onPanel('lots')} />}
          {!room.isOver.value && <Reactions room={room} />}
        </div>
        {isWide && (
          <div class="room-side">
            {lots && (
              <div class="tabs">
                <button type="button" aria-pressed={shownPanel === 'lots'} data-testid="open-lots" onClick={() => onPanel('lots')}>{t('show.lots')}</button>
                <button type="button" aria-pressed={shownPanel === 'details'} data-testid="open-details" onClick={() => onPanel('details')}>{t('room.details')}</button>
              </div>
            )}
            <section key={shownPanel} class="room-panel" aria-label={panelTitle} tabIndex={0}>{content}</section>
          </div>
        )}
        {children}
      </div>
      {!isWide && panel && <Sheet title={panelTitle} testId="room-sheet" onClose={() => onPanel(undefined)}><div class="room-panel">{content}</div></Sheet>}
      {isReporting && <ReportDialog target={{ kind, id: room.id }} name={title} onClose={() => setReporting(false)} />}
    </>
  );
}

export function RoomLoading({ room }: { room: Channel }): VNode {
  useImmersive();
  return (
    <div class="room-loading">
      <h1 tabIndex={-1}><span class="spinner" aria-hidden="true" />{t('room.loading')}</h1>
      <LinkState room={room} />
      <a class="link" href="/">{t('room.back')}</a>
    </div>
  );
}

function Header({ room, title, seller, isPhone }: Pick<LayoutProps, 'room' | 'title' | 'seller'> & { isPhone: boolean }): VNode {
  const name = sellerName(seller);
  const me = room.me.value;
  const { viewers } = room.feed.value;
  return (
    <div class="room-head">
      <a class="icon-button room-home" href="/" aria-label={t('room.back')}>{isPhone ? <Back /> : <Brand />}</a>
      <div class="room-seller">
        <Avatar id={seller} name={name} size={isPhone ? 34 : 38} />
        <div>
          {isMember(seller) ? <a class="truncate" href={href({ page: 'seller', id: seller })}>{name}</a> : <strong class="truncate">{name}</strong>}
          <SellerReputation seller={seller} />
          <h1 class="truncate" tabIndex={-1}>{title}</h1>
        </div>
        <FollowButton seller={seller} small />
      </div>
      <LinkState room={room} />
      <p class="room-viewers money" data-testid="viewers" data-count={viewers} hidden={room.isOver.value}>
        <Eye /><span aria-hidden="true">{compact(viewers)}</span><span class="quiet">{tn('room.viewers', viewers)}</span>
      </p>
      {!isPhone && (me ? <a class="room-account" href="/me" data-testid="whoami" data-user={me.id}><Avatar id={me.id} name={me.name} size={28} /><span class="truncate">{me.name}</span></a>
        : <button type="button" class="button small ink" onClick={() => openSignIn()}>{t('room.signIn')}</button>)}
    </div>
  );
}

function RailButton({ icon, label, count = 0, testId, onClick }: { icon: VNode; label: string; count?: number; testId: string; onClick: () => void }): VNode {
  return (
    <button type="button" class="rail-button" data-testid={testId} onClick={onClick}>
      <span class="rail-icon">{icon}</span>{label}{count > 0 && <span class="rail-count">{count}</span>}
    </button>
  );
}
