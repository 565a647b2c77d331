/** "Problem with this order": opens a dispute with a reason, a description and photos. */
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { ProblemReason } from '../../../core/aftersale';
import { freshId } from '../../../core/names';
import type { OrderPage } from '../../../core/order';
import { t } from '../../../i18n';
import { reportProblem } from '../../../net/aftersale';
import type { Hat } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { Dialog } from '../../kit/dialog';
import { PhotoPicker, useAttachments } from './photos';
import { MAX_MESSAGE_LENGTH, SendError } from './thread';

const ITEM_REASONS: ProblemReason[] = ['not_received', 'damaged', 'not_as_described', 'counterfeit'];
const GENERAL_REASONS: ProblemReason[] = ['payment', 'other'];

interface ProblemProps {
  order: OrderPage;
  hat: Hat;
  onReported: () => void;
}

export function ProblemButton(props: ProblemProps): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" class="button ghost" data-action="open_dispute" onClick={() => setOpen(true)}>
        {t('problem.title')}
      </button>
      {isOpen && <ProblemDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

function ProblemDialog({ order, hat, onReported, onClose }: ProblemProps & { onClose: () => void }): VNode {
  const [reason, setReason] = useState<ProblemReason | undefined>(undefined);
  const [description, setDescription] = useState('');
  const { isBusy, problem, run } = useSingleAction();
  const attachments = useAttachments();
  const { photos, isReading } = attachments;
  const key = useMemo(freshId, [reason, description, photos]);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!reason || isReading) return;
    run(async () => {
      await reportProblem(order, hat, { reason, description }, photos, key);
      onReported();
      onClose();
    });
  };
  const reasons =
    order.role === 'seller' || order.state === 'canceled' ? GENERAL_REASONS : [...ITEM_REASONS, ...GENERAL_REASONS];
  return (
    <Dialog title={t('problem.title')} onClose={onClose} testId="problem">
      <p class="muted">{t('problem.intro', { title: order.title })}</p>
      <form class="stack" onSubmit={submit}>
        <fieldset class="plain-list">
          <legend class="quiet">{t('problem.why')}</legend>
          {reasons.map((one) => (
            <label key={one} class="choice">
              <input type="radio" name="reason" value={one} checked={reason === one} onChange={() => setReason(one)} />
              {t(`problem.reason.${one}`)}
            </label>
          ))}
        </fieldset>
        <label class="field">
          {t('problem.description')}
          <textarea
            name="description"
            rows={3}
            required
            maxLength={MAX_MESSAGE_LENGTH}
            value={description}
            onInput={(event) => setDescription(event.currentTarget.value)}
          />
        </label>
        <PhotoPicker {...attachments} />
        <SendError problem={problem} />
        <button
          type="submit"
          class="button big"
          disabled={!reason || !description.trim()}
          aria-disabled={isBusy || isReading}
        >
          {t('problem.send')}
        </button>
      </form>
    </Dialog>
  );
}
