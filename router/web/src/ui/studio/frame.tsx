/**
 * The live studio's layout, which always fits the viewport. Wide screens have three columns: the panel, the camera above the lot
 * controls, and the chat. On narrow screens the camera fills the screen, the rest lies over it, and the panel opens as a sheet.
 */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { compact, locale, t } from '../../i18n';
import type { Room } from '../../state/room';
import { useImmersive, useTitle } from '../../state/chrome';
import { guardNavigation } from '../../state/navigation';
import { closeSheet, openSheet, sheetValue } from '../../state/sheets';
import type { ShowRoom } from '../../state/show';
import { guardUnload } from '../../state/unload';
import { hasUnsavedForm } from '../../state/unsaved';
import { Chat } from '../chat';
import { Back, Eye, List } from '../icons';
import { Confirm, Sheet } from '../kit/dialog';
import { ShareButton } from '../kit/share';
import { WarningBanner } from '../kit/states';
import { LinkState } from '../link';
import { useMediaQuery, useVisualViewport } from '../room/viewport';

const WIDE = '(min-width: 1100px)';
const LAYOUT_RETRY_MS = 250;

/** A change of layout remounts the panel and its editors, so a rotated tablet keeps its layout while one is unsaved. */
function useWideLayout(): boolean {
  const fitsWide = useMediaQuery(WIDE);
  const [isWide, setWide] = useState(fitsWide);
  useLayoutEffect(() => {
    if (isWide === fitsWide) return undefined;
    const follow = () => hasUnsavedForm() || setWide(fitsWide);
    follow();
    const timer = setInterval(follow, LAYOUT_RETRY_MS);
    return () => clearInterval(timer);
  }, [isWide, fitsWide]);
  return isWide;
}

/** While it is mounted, asks before a link, Back or a reload takes the seller off the page. */
function LeaveWarning(): VNode | null {
  const [leave, setLeave] = useState<{ proceed: () => void } | undefined>(undefined);
  useEffect(() => {
    const removeGuard = guardNavigation((proceed) => setLeave({ proceed }));
    const removeUnloadGuard = guardUnload();
    return () => {
      removeGuard();
      removeUnloadGuard();
    };
  }, []);
  if (!leave) return null;
  return (
    <Confirm
      danger
      title={t('studio.leave.title')}
      text={t('studio.leave.text')}
      yes={t('studio.leave.yes')}
      no={t('studio.leave.no')}
      onYes={leave.proceed}
      onNo={() => setLeave(undefined)}
    />
  );
}

interface FrameProps {
  room: Room | ShowRoom;
  title: string;
  /** Where the back button leads, if not to the studio's home page. */
  back?: { path: string; label: string } | undefined;
  /** The shoppers' page, once it is public. */
  publicPath: string | undefined;
  isBroadcasting: boolean;
  camera: VNode;
  panel: { title: string; count: number; content: VNode };
  headerAction?: ComponentChildren;
  /** `data-*` attributes for the root element. */
  data: Record<string, string | number | undefined>;
  /** The lot controls. */
  children: ComponentChildren;
}

export function StudioFrame({
  room,
  title,
  back,
  publicPath,
  isBroadcasting,
  camera,
  panel,
  headerAction,
  data,
  children,
}: FrameProps): VNode {
  useImmersive();
  useTitle(title);
  const root = useRef<HTMLDivElement>(null);
  useVisualViewport(root);
  const isWide = useWideLayout();
  const isPanelOpen = sheetValue('panel') !== null;
  const { viewers } = room.feed.value;
  return (
    <div
      ref={root}
      class={`console ${isWide ? 'console-wide' : 'console-narrow'}`}
      data-theme={isWide ? undefined : 'dark'}
      data-testid="console"
      {...data}
    >
      <div class="console-head">
        <a
          class="icon-button"
          href={back?.path ?? '/studio'}
          aria-label={back?.label ?? t('studio.back')}
          data-testid="back"
        >
          <Back />
        </a>
        <h1 class="console-title truncate" tabIndex={-1}>
          {title}
        </h1>
        <p class="console-viewers money" data-testid="viewers" data-count={viewers}>
          <Eye />
          <span class="quiet">{t('card.viewers')}</span>
          {compact(viewers)}
        </p>
        {publicPath && isWide && (
          <a class="button small ghost" href={publicPath} target="_blank" rel="noopener">
            {t('studio.viewAsShopper')}
          </a>
        )}
        {publicPath && <ShareButton title={title} path={publicPath} />}
        {headerAction}
      </div>
      <div class="console-link">
        <LinkState room={room} />
      </div>
      {camera}
      <section class="console-desk" aria-label={t('studio.controls')}>
        {children}
      </section>
      {isWide ? (
        <section class="console-panel" aria-label={panel.title} tabIndex={0}>
          {panel.content}
        </section>
      ) : (
        <button type="button" class="console-open" data-testid="open-panel" onClick={() => openSheet('panel', 'open')}>
          <List />
          {panel.title}
          {panel.count > 0 && <span class="count">{panel.count}</span>}
        </button>
      )}
      <div class="console-chat">
        {isWide && <h2 aria-hidden="true">{t('room.chat')}</h2>}
        <Chat room={room} overlay={!isWide} />
      </div>
      {!isWide && isPanelOpen && (
        <Sheet title={panel.title} class="console-sheet" onClose={closeSheet}>
          {panel.content}
        </Sheet>
      )}
      {isBroadcasting && <LeaveWarning />}
    </div>
  );
}

export function Stats({ items }: { items: { label: string; value: string | number; testId?: string }[] }): VNode {
  return (
    <dl class="studio-stats">
      {items.map(({ label, value, testId }) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd class="money" data-testid={testId}>
            {value.toLocaleString(locale.value)}
          </dd>
        </div>
      ))}
    </dl>
  );
}

/** Everyone who has visited. Anonymous viewers behind one address count as one visitor, so it is at least the current audience. */
export function totalViewers(room: Room | ShowRoom): number {
  const { viewers, uniqueViewers } = room.feed.value;
  return Math.max(viewers, uniqueViewers ?? 0);
}

/** It fills the viewport like the studio, so that the header does not flash before it. */
export function Loading(): VNode {
  useImmersive();
  return (
    <p class="loading" role="status">
      <span class="spinner" aria-hidden="true" />
      {t('ui.loading')}
    </p>
  );
}

export const NotYours = (): VNode => <WarningBanner text={t('studio.notYours')} />;
