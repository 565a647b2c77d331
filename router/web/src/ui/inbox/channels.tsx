/** The table of topics by channels, in which an account chooses how it is told. */
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import { isKey, t } from '../../i18n';
import { type EmailSettings, getEmailSettings, setEmailPreferences } from '../../net/inbox';
import { isPushEnabled, enablePush } from '../../net/push';
import { isOperator } from '../../net/session';
import { useAction } from '../../state/action';
import { ErrorLine } from '../kit/states';

const CHANNELS = ['inbox', 'push', 'email'] as const;

type Channel = (typeof CHANNELS)[number];
type Row = NonNullable<EmailSettings['channels']>[number];
interface TableProps {
  settings: EmailSettings;
  onChange: (settings: EmailSettings) => void;
}

export function ChannelTable({ settings, onChange }: TableProps): VNode | null {
  const { problem, run } = useAction();
  // Changes are sent in turn, so that the last response has all of them.
  const last = useRef<Promise<unknown>>(Promise.resolve());
  const toggle = (row: Row, channel: Channel): void => {
    const change = { topic: row.topic, [channel]: !row[channel] };
    const send = (): Promise<void> =>
      setEmailPreferences({ channels: [change] }).then(onChange, async (caught: unknown) => {
        // Only the response may have been lost.
        await getEmailSettings().then(onChange);
        throw caught;
      });
    run(() => (last.current = last.current.then(send, send)));
  };
  const known = (settings.channels ?? []).filter(({ topic }) => isKey(`email.topic.${topic}`));
  const usable = CHANNELS.filter((channel) => channel !== 'email' || settings.address);
  const channels = usable.filter((channel) => known.some((row) => row[channel] != null));
  const rows = known.filter(
    (row) => (row.topic !== 'staff' || isOperator.value) && channels.some((channel) => row[channel] != null),
  );
  if (rows.length === 0) return null;
  return (
    <section class="panel stack" data-testid="channels">
      <div>
        <h2 id="channels-title">{t('email.topics')}</h2>
        <p class="muted small">{t('inbox.channels.intro')}</p>
      </div>
      {isPushEnabled.value !== true && <PushPrompt onEnable={() => run(enablePush)} />}
      <table class="channel-table" aria-labelledby="channels-title">
        <thead>
          <tr>
            <th scope="col">{t('inbox.channels.topic')}</th>
            {channels.map((channel) => (
              <th key={channel} scope="col" id={`channel-${channel}`}>
                {t(`inbox.channel.${channel}`)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <TopicRow key={row.topic} row={row} channels={channels} onToggle={(channel) => toggle(row, channel)} />
          ))}
        </tbody>
      </table>
      <ErrorLine problem={problem} />
    </section>
  );
}

function PushPrompt({ onEnable }: { onEnable: () => void }): VNode {
  return (
    <div class="panel-head">
      <span class="muted small">{t('inbox.channels.pushOff')}</span>
      {isPushEnabled.value === false && (
        <button type="button" class="button soft small" onClick={onEnable}>
          {t('inbox.channels.pushOn')}
        </button>
      )}
    </div>
  );
}

interface RowProps {
  row: Row;
  channels: Channel[];
  onToggle: (channel: Channel) => void;
}

function TopicRow({ row, channels, onToggle }: RowProps): VNode {
  const { topic } = row;
  return (
    <tr>
      <th scope="row">
        <span id={`topic-${topic}`}>{t(`email.topic.${topic}`)}</span>
        <span class="hint">{t(`email.topic.${topic}.hint`)}</span>
      </th>
      {channels.map((channel) => (
        <td key={channel}>
          {row[channel] != null && (
            <button
              type="button"
              class="switch"
              role="switch"
              aria-checked={Boolean(row[channel])}
              aria-labelledby={`topic-${topic} channel-${channel}`}
              data-topic={topic}
              data-channel={channel}
              onClick={() => onToggle(channel)}
            />
          )}
        </td>
      ))}
    </tr>
  );
}
