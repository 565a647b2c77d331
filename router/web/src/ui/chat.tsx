/** The chat of an auction or show. It follows the newest message unless the reader has scrolled up. */
import { Fragment, type VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { overlayLines, redact } from '../core/feed';
import { hue, isGuest, tailIfAmbiguous } from '../core/names';
import { isFull, type OutgoingLine } from '../core/outbox';
import type { AuctionEvent, ChatLine } from '../core/types';
import { reason, t, when, withStrings } from '../i18n';
import { pastChat } from '../net/api';
import { isModerator } from '../net/session';
import type { Channel } from '../state/channel';
import { openSignIn } from '../state/chrome';
import { needsName } from '../state/newaccount';
import { Down, Gavel, More, Send, Shield } from './icons';
import { lazy } from './kit/lazy';
import { userName } from './kit/names';
import { eventText } from './log';
import '../styles/chat.css';

const loadModeration = () => withStrings(import('./moderation'), 'moderation');
const ChatSettings = lazy(async () => (await loadModeration()).ChatSettings);
const NamePrompt = lazy(async () => (await withStrings(import('./account/nameprompt'), 'onboarding')).NamePrompt);
const LineActions = lazy(async () => (await loadModeration()).LineActions);

const MESSAGE_MAX = 300;
/** Within this distance of the end, the list keeps following new messages. */
const FOLLOW_PX = 40;
const REFUSAL_VISIBLE_MS = 8_000;
/** Archive pages to skip through in search of a message that is not on screen yet. */
const ARCHIVE_PAGES = 5;
/** Over the video, the link to the archive appears only once it has scrolled out of sight. */
const OVERLAY_ARCHIVE_LINES = 10;

const lineKey = (line: { chat_epoch: number; cseq: number }): string => `${line.chat_epoch}/${line.cseq}`;
const isAtEnd = ({ scrollHeight, scrollTop, clientHeight }: HTMLElement): boolean => scrollHeight - scrollTop - clientHeight < FOLLOW_PX;

export function Chat({ room, overlay = false }: { room: Channel; overlay?: boolean }): VNode {
  const { chat, chatBreaks, house } = room.feed.value;
  const outbox = room.outbox.value;
  const me = room.me.value;
  const list = useRef<HTMLDivElement>(null);
  const [isFollowing, setFollowing] = useState(true);
  const [selected, select] = useState<ChatLine | ArchivedLine | undefined>(undefined);
  /** A wipe discards the pages that were loaded from the archive. */
  const [wipes, setWipes] = useState(0);
  const canBan = me !== undefined && (me.id === room.seller.value || isModerator.value);
  const canModerate = canBan || (me !== undefined && house?.moderators.includes(me.id) === true);
  const lines = overlay ? overlayLines(chat) : chat;
  const scrolledTo = useRef({ top: 0, height: 0 });
  const scrollToEnd = () => {
    if (!list.current) return;
    list.current.scrollTop = list.current.scrollHeight;
    scrolledTo.current = { top: list.current.scrollTop, height: list.current.clientHeight };
  };
  useLayoutEffect(() => void (isFollowing && scrollToEnd()), [chat, outbox, isFollowing]);
  useLayoutEffect(() => {
    const element = list.current;
    if (!element) return undefined;
    // A list whose messages all fit fires no scroll event that could resume following. The observer also fires once at the start.
    const resizes = new ResizeObserver(isFollowing ? scrollToEnd : () => setFollowing(isAtEnd(element)));
    resizes.observe(element);
    return () => resizes.disconnect();
  }, [isFollowing]);
  const onScroll = (element: HTMLElement) => {
    const { scrollTop, clientHeight } = element;
    if (isAtEnd(element)) setFollowing(true);
    // A resize also moves the scroll position.
    else if (scrollTop < scrolledTo.current.top && clientHeight === scrolledTo.current.height) setFollowing(false);
    scrolledTo.current = { top: scrollTop, height: clientHeight };
  };
  return (
    <section class={overlay ? 'chat-panel overlay' : 'chat-panel'} aria-label={t('room.chat')}>
      {house?.pinned && <p class="chat-pinned" data-testid="pinned"><strong>{t('chat.pinned')}</strong> {house.pinned}</p>}
      <div class="chat" role="log" aria-live="off" aria-label={t('chat.messages')} tabIndex={0} ref={list} data-testid="chat" onScroll={(event) => onScroll(event.currentTarget)}>
        <Archive key={wipes} room={room} onSelect={canModerate ? select : undefined} minLines={overlay ? OVERLAY_ARCHIVE_LINES : 1} onOpen={() => setFollowing(false)} />
        <ol>
          {chat.length === 0 && outbox.length === 0 && !room.isOver.value && <li class="chat-note">{t('room.chatEmpty')}</li>}
          {lines.map((line) => (line.bid ? <BidLine key={`${line.id}/${line.cseq}`} bid={line.bid} currency={line.currency ?? ''} me={me?.id} /> : (
            <Fragment key={lineKey(line)}>
              {chatBreaks.includes(lineKey(line)) && <li class="chat-note">{t('room.chatBreak')}</li>}
              <li class={line.announcement ? 'loud' : ''}>
                <Message room={room} from={line.from} name={line.name} text={line.text} />
                {canModerate && <LineMenu name={line.name} onClick={() => select(line)} />}
              </li>
            </Fragment>
          )))}
          {me && outbox.map((line) => (
            <li key={line.id} class="unconfirmed" data-testid={line.isFailed ? 'chat-failed' : 'chat-sending'}><Message room={room} from={me.id} name={me.name} text={line.text} /> <Delivery room={room} line={line} /></li>
          ))}
        </ol>
      </div>
      {!isFollowing && <button type="button" class="button small ink chat-latest" onClick={() => setFollowing(true)}><Down />{t('chat.latest')}</button>}
      <Composer room={room} canModerate={canModerate} onSend={() => setFollowing(true)} />
      {selected && <LineActions room={room} line={selected} canBan={canBan} onWiped={() => setWipes(wipes + 1)} onClose={() => select(undefined)} />}
    </section>
  );
}

function LineMenu({ name, onClick }: { name: string; onClick: () => void }): VNode {
  return <button type="button" class="line-menu" aria-label={t('chat.menu', { name: name || t('person.member') })} onClick={onClick}><More /></button>;
}

function Message({ room, from, name, text }: { room: Channel; from: string; name: string; text: string }): VNode {
  const isSeller = from === room.seller.value;
  const isHost = room.feed.value.house?.moderators.includes(from);
  // Guests may take any name, so a shared one carries the same suffix as in the bid history.
  const suffix = isSeller ? '' : tailIfAmbiguous(from, name || undefined);
  return (
    <>
      <bdi class="who" style={{ '--hue': hue(from) }}>{name || userName(from, '')}{suffix && <small>·{suffix}</small>}</bdi>
      {isSeller && <span class="chat-host">{t('room.seller')}</span>}
      {isHost && !isSeller && <span class="chat-host">{t('room.moderator')}</span>}
      {!isSeller && name && isGuest(from) && <span class="chat-guest">{t('person.guest')}</span>}
      <bdi class="said">{text}</bdi>
    </>
  );
}

function Delivery({ room, line }: { room: Channel; line: OutgoingLine }): VNode {
  if (!line.isFailed) return <span class="chat-sending">{t('chat.sending')}</span>;
  return (
    <span class="chat-failed">
      <span role="alert">{t('chat.notSent')}</span>
      <button type="button" class="link" data-testid="chat-retry" onClick={() => room.say(line.text, line.id)}>{t('ui.retry')}</button>
      <button type="button" class="link" onClick={() => room.discardLine(line.id)}>{t('chat.discard')}</button>
    </span>
  );
}

function BidLine({ bid, currency, me }: { bid: AuctionEvent; currency: string; me: string | undefined }): VNode {
  return <li class="chat-bid" data-bid={bid.ty === 'bid' ? bid.seq : undefined}><Gavel />{eventText(bid, currency, me)}</li>;
}

function Composer({ room, canModerate, onSend }: { room: Channel; canModerate: boolean; onSend: () => void }): VNode {
  const [text, setText] = useState('');
  const [hasSettings, showSettings] = useState(false);
  const refused = room.refusedLine.value;
  const slowS = room.feed.value.house?.slow_s ?? 0;
  useEffect(() => {
    if (!refused) return undefined;
    // A refused message returns to the field, unless the user is already typing the next one.
    setText((typed) => typed || refused.text);
    const timer = window.setTimeout(() => (room.refusedLine.value = undefined), REFUSAL_VISIBLE_MS);
    return () => window.clearTimeout(timer);
  }, [room, refused]);
  if (!room.me.value) return <button type="button" class="chat-field" data-testid="room-signin" onClick={() => openSignIn({ hat: room.hat })}>{t('room.chatSignin')}</button>;
  const send = (event: Event) => {
    event.preventDefault();
    if (text.trim() === '' || isFull(room.outbox.value)) return;
    room.say(text.trim());
    setText('');
    onSend();
  };
  return (
    <>
      {refused && <p class="banner bad chat-refused" role="alert" data-testid="notice">{reason(refused.problem.code, refused.problem)}</p>}
      {text !== '' && needsName.value && <NamePrompt />}
      {slowS > 0 && <p class="chat-note" data-testid="slow">{t('chat.slow', { s: slowS })}</p>}
      <div class="chat-compose">
        <form data-transient onSubmit={send}>
          <input id="chat-text" class="chat-field" maxLength={MESSAGE_MAX} autocomplete="off" enterkeyhint="send" aria-label={t('room.chatPlaceholder')} placeholder={t('room.chatPlaceholder')}
            value={text} onInput={(event) => setText(event.currentTarget.value)} />
          {/* Cancelling mousedown keeps the focus in the field, and so the keyboard open. */}
          <button type="submit" class="icon-button" aria-label={t('room.chatSend')} onMouseDown={(event) => event.preventDefault()}><Send /></button>
        </form>
        {canModerate && !room.isOver.value && (
          <button type="button" class="icon-button soft" aria-label={t('chat.settings')} data-testid="chat-settings" onClick={() => showSettings(true)}><Shield /></button>
        )}
      </div>
      {hasSettings && <ChatSettings room={room} onClose={() => showSettings(false)} />}
    </>
  );
}

type ArchivedLine = Awaited<ReturnType<typeof pastChat>>['items'][number];

/** Messages from before the live list, fetched from the archive a page at a time. */
function Archive({ room, minLines, onOpen, onSelect }: { room: Channel; minLines: number; onOpen: () => void; onSelect: ((line: ArchivedLine) => void) | undefined }): VNode {
  const [lines, setLines] = useState<ArchivedLine[]>([]);
  /** The next page's cursor, or `null` after the last page. */
  const [next, setNext] = useState<string | null | undefined>(undefined);
  const { deleted, redacted } = room.feed.value;
  useEffect(() => setLines((before) => redact(before, redacted)), [redacted]);
  useEffect(() => setLines((before) => before.filter((line) => line.deleted_by != null || !deleted?.includes(lineKey(line)))), [deleted]);
  const loadMore = async () => {
    const known = new Set([...room.feed.value.chat, ...lines].map(lineKey));
    let cursor = next ?? undefined;
    for (let pages = 0; pages < ARCHIVE_PAGES; pages += 1) {
      const page = await pastChat(room.id, room.hat, cursor);
      const older = page.items.filter((line) => !known.has(lineKey(line))).reverse();
      if (older.length > 0) onOpen();
      setLines((before) => [...older, ...before]);
      setNext(page.next ?? null);
      cursor = page.next ?? undefined;
      if (older.length > 0 || cursor === undefined) return;
    }
  };
  const mayHaveMore = next !== null && (room.isOver.value || room.feed.value.chat.filter((line) => !line.bid).length >= minLines);
  return (
    <div class="chat-archive">
      {mayHaveMore && <button type="button" class="link" data-testid="chat-earlier" onClick={() => void loadMore().catch(() => undefined)}>{t('chat.earlier')}</button>}
      {lines.length > 0 && (
        <ol data-testid="chat-past">
          {lines.map((line) => (
            <li key={lineKey(line)} class={line.deleted_by == null ? '' : 'gone'} title={when(line.at_ms)}>
              <Message room={room} from={line.from} name={line.name} text={line.text} />
              {onSelect && (line.deleted_by == null || (isModerator.value && line.text !== '')) && <LineMenu name={line.name} onClick={() => onSelect(line)} />}
            </li>
          ))}
        </ol>
      )}
    </div>
  );
}
