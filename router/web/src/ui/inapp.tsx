/** Offers the system browser to a user who is about to sign in inside another app. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { inAppBrowser } from '../core/inapp';
import { t } from '../i18n';
import { guestSession } from '../net/session';
import { copyText } from './kit/share';

export function InAppNotice(): VNode | null {
  // A toast would lie behind the sign-in dialog.
  const [isCopied, setCopied] = useState<boolean | undefined>(undefined);
  const app = inAppBrowser(navigator.userAgent, location.href);
  // The user agent of a Home Screen app may lack Safari's name, as that of a web view does.
  if (!app || ('standalone' in navigator && navigator.standalone)) return null;
  return (
    <div class="banner in-app">
      <p>{t(app.exitUrl ? 'signin.inApp' : 'signin.inApp.manual')}</p>
      {guestSession() && <p>{t('signin.inApp.guest')}</p>}
      <div class="row">
        {/* The target keeps the router from handling LINE's link, which has our own origin. */}
        {app.exitUrl && (
          <a class="button" href={app.exitUrl} target="_self">
            {t('signin.inApp.open')}
          </a>
        )}
        <button type="button" class="button outline" onClick={() => void copyText(location.href).then(setCopied)}>
          {t('signin.inApp.copy')}
        </button>
      </div>
      {isCopied !== undefined && (
        <p role="status">{isCopied ? t('share.copied') : `${t('ui.copyFailed')} ${location.href}`}</p>
      )}
    </div>
  );
}
