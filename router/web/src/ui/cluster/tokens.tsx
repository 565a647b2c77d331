/** The API tokens: a list for operators and auditors, in which operators also create and revoke them. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { type AdminError, adminError, createToken, listTokens, revokeToken, type TokenInfo } from '../../net/admin';
import { access } from '../../state/cluster';
import { Plus } from '../icons';
import { Confirm, Dialog } from '../kit/dialog';
import { SkeletonRows } from '../kit/states';
import { Actor } from './audit';
import { CopyBox, ErrorNote, formatDate, Section, Table } from './parts';

const SCOPES = [
  'cluster:read',
  'cluster:write',
  'backups:create',
  'backups:restore',
  'audit:read',
  'users:read',
  'users:write',
  'orders:read',
  'orders:mark-paid',
  'orders:mark-refunded',
  'site:write',
  'email:report',
  'payouts:read',
  'payouts:write',
] as const;
const LIFETIMES_DAYS = [1, 30, 90, 365];

function CreateDialog({ onClose }: { onClose: () => void }): VNode {
  const [scopes, setScopes] = useState<string[]>([]);
  const [token, setToken] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<AdminError | undefined>(undefined);
  const submit = (event: Event & { currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    setBusy(true);
    void createToken({
      name: String(form.get('name')),
      scopes,
      expires_in_s: Number(form.get('days')) * 86_400 || null,
    })
      .then(setToken, (caught: unknown) => setError(adminError(caught)))
      .finally(() => setBusy(false));
  };
  const toggle = (scope: string): void =>
    setScopes(scopes.includes(scope) ? scopes.filter((one) => one !== scope) : [...scopes, scope]);
  return (
    <Dialog title={t('cluster.token.new')} onClose={onClose} class="ops ops-dialog">
      {(isBusy || token) && <span hidden data-unsaved="true" data-question={t('cluster.token.discard')} />}
      {token ? (
        <>
          <p class="banner warn" role="status">
            {t('cluster.token.once')}
          </p>
          <CopyBox text={token} testId="new-token" />
          <button type="button" class="button" data-testid="token-saved" onClick={onClose}>
            {t('cluster.token.saved')}
          </button>
        </>
      ) : (
        <form class="stack" onSubmit={submit}>
          <div class="field-pair">
            <label class="field">
              {t('cluster.col.name')}
              <input
                name="name"
                required
                maxLength={48}
                pattern="[A-Za-z0-9_\-]+"
                title={t('cluster.token.nameRule')}
                placeholder="billing"
                autocomplete="off"
              />
            </label>
            <label class="field">
              {t('cluster.col.expires')}
              <select name="days">
                {LIFETIMES_DAYS.map((n) => (
                  <option key={n} value={n} selected={n === 90 || undefined}>
                    {n === 1 ? t('cluster.token.day') : t('cluster.token.days', { n })}
                  </option>
                ))}
                <option value="0">{t('cluster.token.never')}</option>
              </select>
            </label>
          </div>
          <fieldset class="ops-scopes">
            <legend>{t('cluster.col.scopes')}</legend>
            {SCOPES.map((scope) => (
              <label key={scope} class="check">
                <input type="checkbox" value={scope} checked={scopes.includes(scope)} onChange={() => toggle(scope)} />
                <code>{scope}</code>
                <span class="hint">{t(`cluster.scope.${scope}`)}</span>
              </label>
            ))}
          </fieldset>
          {error && <ErrorNote error={error} />}
          {error && [0, 504].includes(error.status) && <p class="muted">{t('cluster.refusal.unknown')}</p>}
          <button type="submit" class="button" data-testid="create-token" disabled={isBusy || scopes.length === 0}>
            {t('cluster.token.create')}
          </button>
        </form>
      )}
    </Dialog>
  );
}

function Expiry({ token: { expires_ms } }: { token: TokenInfo }): VNode {
  if (expires_ms === null) return <span class="faint">{t('cluster.token.never')}</span>;
  return expires_ms <= Date.now() ? (
    <span class="badge warn">{t('cluster.token.expired')}</span>
  ) : (
    <>{formatDate(expires_ms)}</>
  );
}

export function TokensTab(): VNode {
  const [tokens, setTokens] = useState<TokenInfo[] | undefined>(undefined);
  const [error, setError] = useState<AdminError | undefined>(undefined);
  const [isCreating, setCreating] = useState(false);
  const [toRevoke, setToRevoke] = useState<TokenInfo | undefined>(undefined);
  const fail = (caught: unknown): void => setError(adminError(caught));
  const load = (): void => void listTokens().then(setTokens, fail);
  useEffect(load, [isCreating]);
  const revoke = (token: TokenInfo): void => {
    setError(undefined);
    setToRevoke(undefined);
    void revokeToken(token).catch(fail).finally(load);
  };
  const canManage = access.value?.manages_tokens;
  const create = canManage && (
    <button type="button" class="button small" data-action="new-token" onClick={() => setCreating(true)}>
      <Plus />
      {t('cluster.token.new')}
    </button>
  );
  return (
    <Section title={t('cluster.tab.tokens')} hint={t('cluster.token.hint')} tools={create}>
      {error && <ErrorNote error={error} />}
      {!tokens && !error && <SkeletonRows count={2} />}
      {tokens?.length === 0 && <p class="empty">{t('cluster.token.none')}</p>}
      {tokens && tokens.length > 0 && (
        <Table
          label={t('cluster.tab.tokens')}
          heads={[
            t('cluster.col.name'),
            t('cluster.col.scopes'),
            t('cluster.col.created'),
            t('cluster.col.who'),
            t('cluster.col.expires'),
            '',
          ]}
        >
          {tokens.map((token) => (
            <tr key={token.name} data-token={token.name}>
              <th scope="row">{token.name}</th>
              <td>
                <span class="lever-row">
                  {token.scopes.map((scope) => (
                    <span key={scope} class="badge">
                      {scope}
                    </span>
                  ))}
                </span>
              </td>
              <td>{formatDate(token.created_ms)}</td>
              <td>
                <Actor id={token.created_by} />
              </td>
              <td>
                <Expiry token={token} />
              </td>
              <td class="num">
                {canManage && (
                  <button
                    type="button"
                    class="button ghost-danger small"
                    data-action="revoke"
                    onClick={() => setToRevoke(token)}
                  >
                    {t('cluster.token.revoke')}
                  </button>
                )}
              </td>
            </tr>
          ))}
        </Table>
      )}
      <div class="field">
        <p class="hint">{t('cluster.token.cli')}</p>
        <CopyBox text="rushroom admin token create NAME --scope cluster:read --expires-in 90d" />
      </div>
      {isCreating && <CreateDialog onClose={() => setCreating(false)} />}
      {toRevoke && (
        <Confirm
          danger
          title={t('cluster.token.revokeTitle', { name: toRevoke.name })}
          text={t('cluster.token.revokeText')}
          yes={t('cluster.token.revoke')}
          onYes={() => revoke(toRevoke)}
          onNo={() => setToRevoke(undefined)}
        />
      )}
    </Section>
  );
}
