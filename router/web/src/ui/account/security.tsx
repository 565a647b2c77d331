/** The account page's sign-in methods, signed-in devices, data export and account deletion. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Account, Problem } from '../../core/types';
import { isKey, reason, t, when, withStrings } from '../../i18n';
import { addIdentity, dropIdentity, eraseMe, exportMe, linkTicket } from '../../net/account';
import { origin } from '../../net/origins';
import { forgetAccount, proof } from '../../net/session';
import { signOutEverywhere } from '../../net/signout';
import { useSingleAction } from '../../state/action';
import { Download, Plus } from '../icons';
import { Confirm, confirmAction } from '../kit/dialog';
import { saveFile } from '../kit/forms';
import { GuardedButton } from '../kit/guarded';
import { lazy } from '../kit/lazy';
import { ErrorLine } from '../kit/states';
import { Failed, providerName, useIssuerName, useWays } from '../signin';

export function SignInMethods({ me, onChange }: { me: Account; onChange: (me: Account) => void }): VNode {
  const issuerName = useIssuerName();
  const { problem, run } = useSingleAction();
  const [wasLinked, setWasLinked] = useState(false);
  useEffect(() => {
    // The user has returned from a provider with proof of another identity.
    const brought = proof.value;
    proof.value = undefined;
    if (!brought) return;
    run(async () => {
      const next = await addIdentity(brought);
      setWasLinked(next.identities.length === me.identities.length);
      onChange(next);
    });
  }, []);
  const unlink = (id: string, provider: string) =>
    confirmAction({ title: t('me.unlinkAsk', { provider }), text: t('me.unlinkText'), yes: t('me.unlink') }, () =>
      run(async () => onChange(await dropIdentity(id))),
    );
  const link = (provider: string) =>
    run(async () =>
      location.assign(`${origin()}/auth/${provider}?back=/me&errors=detailed&link=${await linkTicket()}`),
    );
  return (
    <section class="panel">
      <h2>{t('me.methods')}</h2>
      <p class="muted small">{t('me.methodsText')}</p>
      <ul data-testid="me-identities">
        <li class="setting">
          <p class="setting-text">
            {issuerName(me.issuer)}
            <span class="hint">{t('me.linked', { when: when(me.since_ms) })}</span>
          </p>
          <span class="badge">{t('me.primary')}</span>
        </li>
        {me.identities.map(({ id, issuer, since_ms }, index) => (
          <li key={id} class="setting">
            <p class="setting-text">
              {issuerName(issuer)}
              <span class="hint">{t('me.linked', { when: when(since_ms) })}</span>
            </p>
            <GuardedButton
              meaning={index}
              class="button ghost-danger small"
              onClick={() => unlink(id, issuerName(issuer))}
            >
              {t('me.unlink')}
            </GuardedButton>
          </li>
        ))}
      </ul>
      <Failed />
      <ErrorLine problem={problem} />
      <p class="hint" role="status">
        {wasLinked && t('me.already')}
      </p>
      <div class="lever-row">
        {useWays()?.map(({ id, label }) => (
          <button key={id} type="button" class="button soft small" data-testid={`link-${id}`} onClick={() => link(id)}>
            <Plus />
            {t('me.link', { label: providerName(label) })}
          </button>
        ))}
      </div>
    </section>
  );
}

export function Devices({ me }: { me: Account }): VNode {
  const { isBusy, problem, run } = useSingleAction();
  return (
    <section class="panel">
      <h2>{t('me.devices')}</h2>
      <ul data-testid="me-sessions">
        {me.sessions.map(({ id, device, used_ms }) => (
          <li key={id} class="setting">
            <p class="setting-text">
              {device || t('me.unknownDevice')}
              <span class="hint">{t('me.used', { when: when(used_ms) })}</span>
            </p>
          </li>
        ))}
      </ul>
      <button
        type="button"
        class="button soft small"
        data-testid="sign-out-everywhere"
        aria-disabled={isBusy}
        onClick={() => run(signOutEverywhere)}
      >
        {t('me.everywhere')}
      </button>
      <ErrorLine text={problem && `${t('me.everywhereFailed')} ${reason(problem.code, problem)}`} />
    </section>
  );
}

const download = async (): Promise<void> =>
  saveFile(
    'rushroom-account.json',
    new Blob([JSON.stringify(await exportMe(), null, 2)], { type: 'application/json' }),
  );

const RetentionNotice = lazy(async () => (await withStrings(import('../identity/own'), 'identity')).RetentionNotice);

/** Why the account cannot be deleted yet, with links to the pages that resolve it. */
function EraseRefusal({ cause }: Pick<Problem, 'cause'>): VNode {
  const moneyText = [`moneyRefusal.${cause}`].find(isKey);
  const isLeading = cause === 'erase_leading';
  const links = isLeading
    ? { '/purchases?tab=bids': t('me.seeBids') }
    : moneyText
      ? { '/sales?tab=earnings': t('nav.sales') }
      : { '/studio': t('studio.title'), '/sales': t('nav.sales') };
  return (
    <div class="banner warn stack" role="alert" data-testid="erase-refused">
      <p>{t(isLeading ? 'me.eraseLeading' : (moneyText ?? 'me.eraseRefused'))}</p>
      <p class="lever-row">
        {Object.entries(links).map(([href, label]) => (
          <a key={href} class="button soft small" href={href}>
            {label}
          </a>
        ))}
      </p>
    </div>
  );
}

export function PersonalData({ me }: { me: Account }): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [isAsking, setAsking] = useState(false);
  const erase = () => {
    setAsking(false);
    run(() => eraseMe().then(forgetAccount));
  };
  return (
    <section class="panel">
      <h2>{t('me.data')}</h2>
      <div class="setting">
        <p class="setting-text">
          {t('me.id')}
          <code class="hint" data-testid="me-id">
            {me.id}
          </code>
        </p>
      </div>
      <div class="lever-row">
        <button
          type="button"
          class="button soft small"
          data-testid="export"
          aria-disabled={isBusy}
          onClick={() => run(download)}
        >
          <Download />
          {t('me.export')}
        </button>
        <button type="button" class="button ghost-danger small" data-testid="erase" onClick={() => setAsking(true)}>
          {t('me.erase')}
        </button>
      </div>
      {problem?.status === 409 ? <EraseRefusal {...problem} /> : <ErrorLine problem={problem} />}
      {isAsking && (
        <Confirm
          title={t('me.eraseAsk')}
          text={t('me.eraseText')}
          yes={t('me.erase')}
          danger
          onYes={erase}
          onNo={() => setAsking(false)}
        >
          <p class="muted">{t('me.eraseDelay')}</p>
          <RetentionNotice />
        </Confirm>
      )}
    </section>
  );
}
