/** The dialog that reports a user, an item or a show to the staff. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../i18n';
import { users } from '../net/session';
import { REPORT_REASONS, type ReportReason, type ReportTarget, sendReport } from '../net/social';
import { useSingleAction } from '../state/action';
import { Dialog } from './kit/dialog';
import { ErrorLine } from './kit/states';
import { toast } from './kit/toast';
import { SignIn } from './signin';

export function ReportDialog({
  target,
  name,
  onClose,
}: {
  target: ReportTarget;
  name: string;
  onClose: () => void;
}): VNode {
  const [chosen, setChosen] = useState<ReportReason | undefined>(undefined);
  const [details, setDetails] = useState('');
  const { isBusy, problem, run } = useSingleAction();
  const submit = (event: Event) => {
    event.preventDefault();
    if (!chosen) return;
    run(async () => {
      await sendReport(target, chosen, details.trim());
      toast(t('report.sent'));
      onClose();
    });
  };
  return (
    <Dialog title={t('report.action')} onClose={onClose} testId="report">
      <p class="muted clamp">{name}</p>
      {!users.bidder.value ? (
        <SignIn hat="bidder" label={t('signin.name')} />
      ) : (
        <form class="stack" onSubmit={submit}>
          <fieldset class="plain-list">
            <legend class="quiet">{t('report.why')}</legend>
            {REPORT_REASONS.map((one) => (
              <label key={one} class="choice">
                <input
                  type="radio"
                  name="reason"
                  value={one}
                  checked={chosen === one}
                  onChange={() => setChosen(one)}
                />
                {t(`report.reason.${one}`)}
              </label>
            ))}
          </fieldset>
          <label class="field">
            {t('report.details')}
            <textarea
              name="note"
              rows={2}
              maxLength={500}
              value={details}
              onInput={(e) => setDetails(e.currentTarget.value)}
            />
          </label>
          <ErrorLine problem={problem} />
          <button type="submit" class="button big" disabled={!chosen} aria-disabled={isBusy}>
            {t('report.send')}
          </button>
        </form>
      )}
    </Dialog>
  );
}
