/** Asks whether an auction is really to be called off, and why. */
import { useState } from 'preact/hooks';
import { t } from '../i18n';
import { Ask } from './ask';

export function AskCancel({ onYes, onNo }: { onYes: (why: string) => void; onNo: () => void }) {
  const [why, setWhy] = useState('');
  return (
    <Ask text={`${t('studio.cancelTitle')} ${t('studio.cancelText')}`} yes={t('studio.cancel')} no={t('studio.cancelNo')} onYes={() => onYes(why.trim())} onNo={onNo}>
      <label for="why">{t('studio.cancelReason')}</label>
      <input id="why" maxLength={200} value={why} onInput={(e) => setWhy(e.currentTarget.value)} />
    </Ask>
  );
}
