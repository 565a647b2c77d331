/** The dialogs in which sellers and moderators moderate a chat. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Auction, ChatLine, House } from '../core/types';
import { t, when } from '../i18n';
import { type ChatOrder, chatRules, listNames, orderChat } from '../net/api';
import { type MessageRef, moderateMessage, removeMessages, wipeMessage } from '../net/removals';
import { isModerator as isStaff } from '../net/session';
import { useAction } from '../state/action';
import type { Channel } from '../state/channel';
import { findNames } from '../state/names';
import type { Room } from '../state/room';
import type { ShowRoom } from '../state/show';
import { ban, banAndRemove, setModerator, setWord } from './carryover';
import { Close } from './icons';
import { confirmAction, Dialog } from './kit/dialog';
import { GuardedButton } from './kit/guarded';
import { ErrorLine, WarningBanner } from './kit/states';
import { personName } from './log';
import { Moderators } from './prepare/moderators';

const ANNOUNCEMENT_MAX = 300;
const WORD_MAX = 30;
const MUTE_MINUTES = 10;
const SLOW_MODE_S = [0, 5, 30, 120];

/** A function that runs a request, and the error message of the last one. */
function useRequest(): [(request: Promise<unknown>) => void, VNode | null] {
  const { problem, run } = useAction();
  const text = problem?.code === 'limit' ? t('lists.full') : undefined;
  return [(request) => run(() => request), <ErrorLine problem={problem} text={text} />];
}

interface TextActionProps {
  order: string;
  label: string;
  button: string;
  maxLength: number;
  onSubmit: (text: string) => void;
}

/** Each action has a form of its own, so that a word to block cannot be announced by a slip. */
function TextAction({ order, label, button, maxLength, onSubmit }: TextActionProps): VNode {
  const [text, setText] = useState('');
  const submit = (event: Event) => {
    event.preventDefault();
    if (text.trim() !== '') onSubmit(text);
    setText('');
  };
  return (
    <form class="field" onSubmit={submit}>
      <label for={`${order}-text`}>{label}</label>
      <div class="row">
        <input
          id={`${order}-text`}
          maxLength={maxLength}
          autocomplete="off"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <button type="submit" class="button soft" data-order={order}>
          {button}
        </button>
      </div>
    </form>
  );
}

export function ChatSettings({ room, onClose }: { room: Channel; onClose: () => void }): VNode {
  const [rules, setRules] = useState<House | undefined>(undefined);
  const [run, error] = useRequest();
  const apply = (next: House) => {
    setRules(next);
    void findNames(
      (next.muted ?? []).map(({ who }) => who),
      listNames,
    );
  };
  const moderate = (action: ChatOrder) => run(orderChat(room.id, action, room.hat).then(apply));
  const house = room.feed.value.house;
  // The `house` frame omits blocked words and muted users, so each change is fetched.
  useEffect(() => void chatRules(room.id, room.hat).then(apply, () => undefined), [room, house]);
  const slowS = house?.slow_s ?? 0;
  const [words, muted] = [rules?.words ?? [], rules?.muted ?? []];
  return (
    <Dialog title={t('chat.settings')} onClose={onClose}>
      <div class="field">
        <label for="pace">{t('chat.pace')}</label>
        <select
          id="pace"
          value={String(slowS)}
          onChange={(event) => moderate({ kind: 'slow', s: Number(event.currentTarget.value) })}
        >
          {[...new Set([...SLOW_MODE_S, slowS])].map((s) => (
            <option key={s} value={s}>
              {s === 0 ? t('chat.paceFree') : t('chat.paceOf', { s })}
            </option>
          ))}
        </select>
      </div>
      <TextAction
        order="announce"
        label={t('chat.announcement')}
        button={t('chat.announce')}
        maxLength={ANNOUNCEMENT_MAX}
        onSubmit={(text) => moderate({ kind: 'announce', text })}
      />
      <TextAction
        order="word"
        label={t('chat.wordToBlock')}
        button={t('chat.ban')}
        maxLength={WORD_MAX}
        onSubmit={(word) => run(setWord(room, word, true).then(apply))}
      />
      {house?.pinned && (
        <button
          type="button"
          class="button outline"
          data-order="unpin"
          onClick={() => moderate({ kind: 'pin', text: '' })}
        >
          {t('chat.unpin')}
        </button>
      )}
      {words.length > 0 && (
        <div class="field" data-testid="words">
          <h3>{t('chat.banned')}</h3>
          <div class="lever-row">
            {words.map((word) => (
              <button
                key={word}
                type="button"
                class="chip"
                aria-label={t('chat.unban', { word })}
                onClick={() => run(setWord(room, word, false).then(apply))}
              >
                {word}
                <Close />
              </button>
            ))}
          </div>
        </div>
      )}
      {muted.length > 0 && (
        <div class="field" data-testid="silenced">
          <h3>{t('chat.silenced')}</h3>
          <div class="lever-row">
            {muted.map(({ who, until_ms: untilMs }) => {
              const values = { name: personName(who, undefined), when: when(untilMs) };
              return (
                <button
                  key={who}
                  type="button"
                  class="chip"
                  aria-label={t('chat.speak', values)}
                  onClick={() => moderate({ kind: 'mute', who, minutes: 0 })}
                >
                  {t('chat.silencedUntil', values)}
                  <Close />
                </button>
              );
            })}
          </div>
        </div>
      )}
      {error}
      {room.me.value?.id === room.seller.value && <Moderators room={room} />}
    </Dialog>
  );
}

interface LineActionsProps {
  room: Channel;
  line: MessageRef & Pick<ChatLine, 'name' | 'text'>;
  /** The seller and site moderators may also ban a user from bidding. The seller's hosts moderate only the chat. */
  canBan: boolean;
  onWiped: () => void;
  onClose: () => void;
}

/** The room's running auction, if this user leads it. */
function auctionLedBy(room: Channel, user: string): Auction | undefined {
  const lot = 'lot' in room ? (room as ShowRoom).lot.value : (room as Room);
  const auction = lot?.auction.value;
  return auction?.leader === user && auction.phase !== 'closed' ? auction : undefined;
}

export function LineActions({ room, line, canBan, onWiped, onClose }: LineActionsProps): VNode {
  const [removes, setRemoves] = useState(false);
  const [run, error] = useRequest();
  const moderate = (action: ChatOrder) => run(moderateMessage(room.id, line, action, room.hat).then(onClose));
  const wipe = () => run(wipeMessage(room.id, line).then(onWiped).then(onClose));
  const { chat_epoch, cseq, from, name, text } = line;
  const isOther = from !== room.me.value?.id && from !== room.seller.value;
  const isModerator = room.feed.value.house?.moderators.includes(from) ?? false;
  const removeAll = () => removeMessages(room.id, line, room.hat);
  // The sanction comes first, so that the user cannot post after the removal.
  const sanction = (request: Promise<unknown>) => run((removes ? request.then(removeAll) : request).then(onClose));
  const led = auctionLedBy(room, from);
  const confirmRemoval = (auction: Auction) =>
    confirmAction({ title: t('ban.removeBids'), text: t('ban.removeBidsText'), yes: t('ban.removeBids') }, () =>
      sanction(banAndRemove(auction, from)),
    );
  return (
    <Dialog title={name || t('person.member')} onClose={onClose}>
      <p class="muted">{text}</p>
      <div class="plain-list">
        <GuardedButton class="button soft" data-order="pin" onClick={() => moderate({ kind: 'pin', text })}>
          {t('chat.pin')}
        </GuardedButton>
        <GuardedButton
          class="button soft"
          data-order="delete"
          onClick={() => moderate({ kind: 'delete', chat_epoch, cseq })}
        >
          {t('chat.delete')}
        </GuardedButton>
        {isStaff.value && (
          <GuardedButton class="button danger" data-order="wipe" onClick={wipe}>
            {t('removal.wipe')}
          </GuardedButton>
        )}
        {isOther && (
          <>
            <GuardedButton class="button soft" data-order="remove-all" onClick={() => run(removeAll().then(onClose))}>
              {t(room.me.value?.id === room.seller.value ? 'removal.allRooms' : 'removal.all')}
            </GuardedButton>
            <label class="check">
              <input type="checkbox" name="remove-messages" checked={removes} onChange={() => setRemoves(!removes)} />
              {t('removal.also')}
            </label>
          </>
        )}
        {isOther && (
          <GuardedButton
            class="button soft"
            data-order="quiet"
            onClick={() => sanction(orderChat(room.id, { kind: 'mute', who: from, minutes: MUTE_MINUTES }, room.hat))}
          >
            {t('chat.quiet', { min: MUTE_MINUTES })}
          </GuardedButton>
        )}
        {canBan && led && <WarningBanner text={t('ban.stillLeads')} />}
        {canBan && led && room.me.value?.id === led.seller && (
          <GuardedButton class="button danger" data-order="remove-bids" onClick={() => confirmRemoval(led)}>
            {t('ban.removeBids')}
          </GuardedButton>
        )}
        {isOther && canBan && (
          <GuardedButton
            meaning={led?.id}
            class="button danger"
            data-order="bar"
            onClick={() => sanction(ban(room, from))}
          >
            {t(room.me.value?.id === room.seller.value ? 'lists.banEverywhere' : 'chat.banUser')}
          </GuardedButton>
        )}
        {isOther && canBan && (
          <GuardedButton
            meaning={isModerator}
            class="button outline truncate"
            data-order="host"
            onClick={() => run(setModerator(room, from, !isModerator).then(onClose))}
          >
            {t(isModerator ? 'moderators.remove' : 'moderators.appoint', { name })}
          </GuardedButton>
        )}
      </div>
      {error}
    </Dialog>
  );
}
