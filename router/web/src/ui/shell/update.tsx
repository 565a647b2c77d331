/** Tells the user that the page is outdated, until it reloads. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import { isOutdated, lacksAmounts, prefetchPage } from '../../net/release';
import { Close } from '../icons';
import { GuardedButton } from '../kit/guarded';

const reload = (): void => void prefetchPage().then(() => location.reload());

export function UpdateNotice(): VNode {
  const [isDismissed, setDismissed] = useState(false);
  const isUrgent = lacksAmounts.value;
  return (
    <div class="update" aria-live="polite">
      {(isUrgent || (isOutdated.value && !isDismissed)) && (
        <section class="update-notice" data-theme="dark" aria-label={t('update.ready')} data-testid="update">
          {t(isUrgent ? 'update.needed' : 'update.ready')}
          <GuardedButton class="button small" onClick={reload}>
            {t('error.reload')}
          </GuardedButton>
          {!isUrgent && (
            <button type="button" class="icon-button" aria-label={t('ui.close')} onClick={() => setDismissed(true)}>
              <Close />
            </button>
          )}
        </section>
      )}
    </div>
  );
}
