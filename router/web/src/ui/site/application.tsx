/** Stands in for the studio on a site that approves its sellers, until this one is approved. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t, when } from '../../i18n';
import { applyToSell, getApproval, type SellerApproval } from '../../net/site';
import { site } from '../../state/branding';
import { useEditor } from '../../state/editor';
import { usePolling } from '../../state/polling';
import { textProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { SkeletonRows, WarningBanner } from '../kit/states';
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
      <ApplicationForm approval={approval} onSent={setApproval} />
    </div>
  );
}

interface ApplicationFormProps {
  approval: SellerApproval;
  onSent: (approval: SellerApproval) => void;
}

const toDraft = ({ application }: SellerApproval) => ({ message: application?.message ?? '' });

function ApplicationForm({ approval, onSent }: ApplicationFormProps): VNode {
  const editor = useEditor({ record: approval, toDraft, load: getApproval });
  const isPending = approval.application?.status === 'pending';
  const submit = (event: Event): void => {
    event.preventDefault();
    editor.save(
      ({ application }) => applyToSell(editor.draft.message, application ? application.etag : 'none'),
      onSent,
    );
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
          {...textProps(editor, 'message')}
        />
        <p class="hint" id="apply-hint">
          {t('apply.hint')}
        </p>
      </div>
      <EditorStatus editor={editor} labels={{ message: t('apply.message') }} />
      <button type="submit" class={isPending ? 'button soft' : 'button'} aria-disabled={editor.isBusy}>
        {t(isPending ? 'apply.update' : 'apply.send')}
      </button>
    </form>
  );
}
