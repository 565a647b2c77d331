/** What the studio shows until a seller has signed in. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { site } from '../../state/branding';
import { SignIn } from '../signin';

export function StudioWelcome(): VNode {
  return (
    <div class="studio-welcome">
      <h1 tabIndex={-1}>{t('studio.welcome', { site: site.value.name })}</h1>
      <p class="muted">{t('studio.intro')}</p>
      <div class="panel">
        <SignIn hat="seller" label={t('studio.signin')} />
      </div>
    </div>
  );
}
