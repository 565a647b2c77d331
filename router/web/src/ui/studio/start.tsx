/** The button that starts an auction or a show's next lot. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import type { Broadcaster } from '../../net/whip';
import { Gavel } from '../icons';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';

interface StartProps {
  lot: { id: string; title: string };
  label: string;
  testId: string;
  disabled: boolean;
  broadcaster: Broadcaster;
  /** Whether the server has a stream, which may come from an encoder or another device. */
  hasStream: boolean;
  onStart: () => void;
}

/** Asks first if shoppers would see no video. */
export function StartButton({ lot, label, testId, disabled, broadcaster, hasStream, onStart }: StartProps): VNode {
  const [askingFor, ask] = useState<string | undefined>(undefined);
  const state = broadcaster.onAir.value;
  const hasVideo = state === 'live' || (hasStream && state !== 'noFrames');
  const start = () => {
    ask(undefined);
    onStart();
  };
  return (
    <>
      <GuardedButton
        meaning={lot.id}
        class="button big"
        disabled={disabled}
        data-testid={testId}
        onClick={() => (hasVideo ? start() : ask(lot.id))}
      >
        <Gavel />
        {label}
      </GuardedButton>
      {askingFor === lot.id && (
        <Confirm
          title={t('studio.noVideo.title')}
          yes={t('studio.noVideo.yes')}
          onYes={start}
          onNo={() => ask(undefined)}
        >
          <p class="muted" data-testid="no-video">
            {t('studio.noVideo.text', { title: lot.title })}
          </p>
        </Confirm>
      )}
    </>
  );
}
