/** An order's messages, and the form that sends one. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { type AfterSale, mergeMessages, type OrderMessage } from '../../../core/aftersale';
import { billedLots } from '../../../core/bill';
import { freshId } from '../../../core/names';
import type { OrderPage } from '../../../core/order';
import type { Problem } from '../../../core/types';
import { t, when } from '../../../i18n';
import { listMessages, markMessagesRead, sendMessage } from '../../../net/aftersale';
import type { Hat } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { Send, Shield } from '../../icons';
import { ErrorLine } from '../../kit/states';
import { PhotoPicker, SentPhoto, useAttachments } from './photos';

export const MAX_MESSAGE_LENGTH = 2_000;

interface ThreadProps {
  order: OrderPage;
  hat: Hat;
  summary: AfterSale;
  reload: () => void;
}

/** Loads the newest messages whenever a polled summary differs from them. The next poll repeats a request that fails. */
function useMessages({
  order,
  hat,
  summary,
}: ThreadProps): [OrderMessage[], (change: (loaded: OrderMessage[]) => OrderMessage[]) => void] {
  const [messages, setMessages] = useState<OrderMessage[]>([]);
  const last = messages.at(-1);
  useEffect(() => {
    if ((last?.number ?? 0) === summary.message_count && last?.at_ms === (summary.last_message_ms ?? undefined))
      return undefined;
    let isCurrent = true;
    listMessages(order, hat).then(
      (newest) => isCurrent && setMessages((loaded) => mergeMessages(loaded, newest)),
      () => undefined,
    );
    return () => void (isCurrent = false);
  }, [summary]);
  useEffect(() => {
    if (last && summary.unread_count > 0 && !document.hidden)
      markMessagesRead(order, hat, last.number).catch(() => undefined);
  }, [summary, last?.number]);
  return [messages, setMessages];
}

export function Thread(props: ThreadProps): VNode {
  const { order, hat, reload } = props;
  const [messages, update] = useMessages(props);
  const earlier = useSingleAction();
  const first = messages[0]?.number ?? 1;
  const loadEarlier = () =>
    earlier.run(async () => {
      const page = await listMessages(order, hat, first);
      update((loaded) => (loaded[0]?.number === first ? [...page, ...loaded] : loaded));
    });
  return (
    <section class="panel stack" data-testid="thread">
      <h2 id="thread-title">{t('thread.title')}</h2>
      <div class="thread" role="log" aria-labelledby="thread-title" tabIndex={0} hidden={messages.length === 0}>
        <ol>
          {first > 1 && (
            <li class="thread-earlier">
              <button type="button" class="link" onClick={loadEarlier}>
                {t('thread.earlier')}
              </button>
            </li>
          )}
          {messages.map((message) => (
            <Bubble key={message.number} message={message} order={order} hat={hat} />
          ))}
        </ol>
      </div>
      <ErrorLine problem={earlier.problem} />
      <Composer order={order} hat={hat} onSent={reload} />
    </section>
  );
}

function Bubble({ message, order, hat }: { message: OrderMessage; order: OrderPage; hat: Hat }): VNode {
  const { by, problem, text, at_ms: atMs } = message;
  const named = [message.auction, ...(message.lots ?? [])];
  const titles = billedLots(order).flatMap((lot) => (named.includes(lot.auction) ? [lot.title] : []));
  return (
    <li class={by === order.role ? 'own' : undefined} data-by={by}>
      <p class="hint">
        {by === 'operator' && <Shield />}
        {`${t(`thread.by.${by}`)} · ${when(atMs)}`}
      </p>
      {problem && titles.length > 0 && (
        <p class="hint" data-testid="problem-items">
          {t('problem.items', { titles: titles.join(', ') })}
        </p>
      )}
      <p class="bubble">
        {problem && <strong>{t('problem.reported', { reason: t(`problem.reason.${problem}`) })}</strong>}
        {text}
      </p>
      {message.photos && (
        <div class="order-photos">
          {message.photos.map((number) => (
            <SentPhoto key={`${atMs}.${number}`} order={order} hat={hat} number={number} />
          ))}
        </div>
      )}
    </li>
  );
}

/** The general text for `limit` is about bids. */
export const SendError = ({ problem }: { problem: Problem | undefined }): VNode =>
  problem?.code === 'limit' ? (
    <ErrorLine text={t(problem.cause === 'too_many_photos' ? 'photos.full' : 'thread.full')} />
  ) : (
    <ErrorLine problem={problem} />
  );

function Composer({ order, hat, onSent }: { order: OrderPage; hat: Hat; onSent: () => void }): VNode {
  const [text, setText] = useState('');
  const { isBusy, problem, run } = useSingleAction();
  const attachments = useAttachments();
  const { photos, isReading } = attachments;
  const canSend = !isReading && (text.trim() !== '' || photos.length > 0);
  // Sending the same text again after a timeout must not duplicate it.
  const key = useMemo(freshId, [text, photos]);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!canSend) return;
    run(async () => {
      await sendMessage(order, hat, text.trim() || t('photos.caption'), photos, key);
      attachments.remove(photos);
      setText((current) => (current === text ? '' : current));
      onSent();
    });
  };
  const label = t(`thread.write.${order.role}`);
  return (
    <form class="composer-form" onSubmit={submit}>
      {/* Photos count too, and so does a message that is still being sent. */}
      <span hidden data-unsaved={String(canSend || isReading)} />
      <div class="order-composer">
        <textarea
          name="message"
          data-field="text"
          rows={2}
          maxLength={MAX_MESSAGE_LENGTH}
          aria-label={label}
          placeholder={label}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <button
          type="submit"
          class="icon-button soft"
          aria-label={t('room.chatSend')}
          aria-disabled={isBusy || !canSend}
        >
          <Send />
        </button>
      </div>
      <PhotoPicker {...attachments} />
      <SendError problem={problem} />
      <p class="hint">{t(order.role === 'operator' ? 'thread.hint.staff' : 'thread.hint')}</p>
    </form>
  );
}
