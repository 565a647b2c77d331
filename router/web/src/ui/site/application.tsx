/** Stands in for the studio on a site that approves its sellers, until this one is approved. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t, when } from '../../i18n';
import { applyToSell, getApproval, type SellerApplication, type SellerApproval } from '../../net/site';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import { usePolling } from '../../state/polling';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import '../../styles/site.css';

const POLL_MS = 10_000;

export function SellerGate({ children }: { children: ComponentChildren }): VNode {
  const [isApproved, setApproved] = useState(false);
  const {
    data: approval,
    setData: setApproval,
    hasFailed,
  } = usePolling(POLL_MS, isApproved ? undefined : getApproval, [isApproved]);
  useEffect(() => {
    if (approval?.may_sell) setApproved(true);
  }, [approval]);
  const view = isApproved || approval?.may_sell ? 'studio' : approval && (approval.application?.status ?? 'new');
  useEffect(() => document.querySelector<HTMLElement>('main h1')?.focus({ preventScroll: true }), [view]);
  if (view === 'studio') return <>{children}</>;
  if (!approval) return hasFailed ? <WarningBanner text={t('ui.loadFailed')} /> : <SkeletonRows />;
  const application = approval.application ?? undefined;
  return (
    <div class="narrow-page" data-testid="seller-application" data-status={view}>
      <h1 tabIndex={-1}>{view === 'pending' ? t('apply.pending') : t('apply.title', { site: site.value.name })}</h1>
      <p class="muted">
        {application?.status === 'pending' ? t('apply.sent', { when: when(application.changed_ms) }) : t('apply.intro')}
      </p>
      {application?.status === 'rejected' && (
        <div class="banner warn" role="status">
          <p>
            <strong>{t('apply.rejected')}</strong>
          </p>
          {application.note && <p class="site-message">{application.note}</p>}
        </div>
      )}
      <ApplicationForm application={application} onSent={setApproval} />
    </div>
  );
}

interface ApplicationFormProps {
  application: SellerApplication | undefined;
  onSent: (approval: SellerApproval) => void;
}

function ApplicationForm({ application, onSent }: ApplicationFormProps): VNode {
  const [message, setMessage] = useState(application?.message ?? '');
  const { isBusy, problem, run } = useSingleAction();
  const isPending = application?.status === 'pending';
  const submit = (event: Event): void => {
    event.preventDefault();
    run(() => applyToSell(message).then(onSent));
  };
  return (
    <form class="panel stack" onSubmit={submit}>
      <div class="field">
        <label for="apply-message">{t('apply.message')}</label>
        <textarea
          id="apply-message"
          rows={5}
          required
          maxLength={1_000}
          aria-describedby="apply-hint"
          value={message}
          onInput={(event) => setMessage(event.currentTarget.value)}
        />
        <p class="hint" id="apply-hint">
          {t('apply.hint')}
        </p>
      </div>
      <ErrorLine problem={problem} />
      <button type="submit" class={isPending ? 'button soft' : 'button'} aria-disabled={isBusy}>
        {t(isPending ? 'apply.update' : 'apply.send')}
      </button>
    </form>
  );
}
