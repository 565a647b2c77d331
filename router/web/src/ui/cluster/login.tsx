/** The console's sign-in: with an operator's or auditor's account, or with an API token from the command line. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { type AdminError, apiToken, setApiToken } from '../../net/admin';
import { hasAccount } from '../../net/session';
import { Shield } from '../icons';
import { Ways } from '../signin';
import { CopyBox } from './parts';

function submit(event: Event & { currentTarget: HTMLFormElement }): void {
  event.preventDefault();
  setApiToken(String(new FormData(event.currentTarget).get('token')).trim());
}

export function ConsoleLogin({ denial }: { denial: AdminError }): VNode {
  const isRejected = apiToken.value !== '';
  return (
    <div class="panel stack ops-login" data-testid="console-login">
      <span class="empty-icon">
        <Shield />
      </span>
      <div>
        <h2>{t('cluster.login.title')}</h2>
        <p class="muted">{t(hasAccount.value ? 'cluster.login.noRole' : 'cluster.login.text')}</p>
      </div>
      {!hasAccount.value && <Ways />}
      <form data-transient class="field" onSubmit={submit}>
        <label for="console-token">{t('cluster.token')}</label>
        <div class="row">
          <input
            id="console-token"
            name="token"
            type="password"
            required
            pattern="\s*[!-~]+\s*"
            autocomplete="off"
            placeholder="rushroom_…"
            aria-invalid={isRejected}
          />
          <button type="submit" class="button" data-testid="use-token">
            {t('cluster.login.submit')}
          </button>
        </div>
        {isRejected && (
          <div class="lever-row">
            <p class="field-error" role="alert">
              {t(denial.refusal.code === 'token_expired' ? 'cluster.login.expired' : 'cluster.login.rejected')}
            </p>
            <button type="button" class="link" onClick={() => setApiToken('')}>
              {t('cluster.login.forget')}
            </button>
          </div>
        )}
      </form>
      <div class="field">
        <p class="hint">{t('cluster.login.cli')}</p>
        <CopyBox text="rushroom admin token create console --scope cluster:write,audit:read --expires-in 12h" />
      </div>
    </div>
  );
}
