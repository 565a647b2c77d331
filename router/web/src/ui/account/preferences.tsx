/** Settings of this browser: push notifications, theme and language. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { keepQuiet, speaksUp, speakUp } from '../../net/push';
import { hasAccount } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { setTheme, themeChoice } from '../../state/theme';
import { Forward } from '../icons';
import { ErrorLine } from '../kit/states';
import { LanguageSwitch } from '../shell/footer';

export function Preferences(): VNode {
  const { problem, run } = useSingleAction();
  const isOn = speaksUp.value === true;
  return (
    <section class="panel">
      <h2>{t('me.preferences')}</h2>
      {hasAccount.value && (
        <div class="setting">
          <p class="setting-text">
            <span id="me-push">{t('me.push')}</span>
            <span class="hint">{t(speaksUp.value === undefined ? 'me.pushBlocked' : 'me.pushText')}</span>
          </p>
          <button
            type="button"
            class="switch"
            role="switch"
            aria-checked={isOn}
            aria-labelledby="me-push"
            data-testid="away"
            data-on={isOn}
            onClick={() => run(isOn ? keepQuiet : speakUp)}
          />
        </div>
      )}
      <ErrorLine problem={problem} />
      {hasAccount.value && (
        <div class="setting">
          <a class="setting-text" href="/activity?tab=email">
            <span>{t('inbox.tab.email')}</span>
            <span class="hint">{t('email.hint')}</span>
          </a>
          <Forward />
        </div>
      )}
      <div class="setting">
        <p class="setting-text" id="me-theme">
          {t('theme.title')}
        </p>
        <div class="segmented" role="group" aria-labelledby="me-theme">
          {(['system', 'light', 'dark'] as const).map((choice) => (
            <button
              key={choice}
              type="button"
              data-choice={choice}
              aria-pressed={themeChoice.value === choice}
              onClick={() => setTheme(choice)}
            >
              {t(`theme.${choice}`)}
            </button>
          ))}
        </div>
      </div>
      <div class="setting">
        <p class="setting-text">{t('lang.switch')}</p>
        <LanguageSwitch />
      </div>
    </section>
  );
}
