/** "Problem with this order": opens a dispute about the chosen items, with a reason, a description and photos. */
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { ProblemReason } from '../../../core/aftersale';
import { type BilledLot, reportableLots } from '../../../core/bill';
import { freshId } from '../../../core/names';
import { orderHref, type OrderPage } from '../../../core/order';
import { openReturn } from '../../../core/returns';
import { money, t } from '../../../i18n';
import { reportProblem } from '../../../net/aftersale';
import type { Hat } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { navigate } from '../../../state/navigation';
import { forgetEdits } from '../../../state/unsaved';
import { Cover } from '../../cover';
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

/** An open dialog outlasts the button, because the order may change while the user writes. */
export function ProblemButton(props: ProblemProps): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      {props.order.available_actions.includes('open_dispute') && (
        <button type="button" class="button ghost" data-action="open_dispute" onClick={() => setOpen(true)}>
          {t('problem.title')}
        </button>
      )}
      {isOpen && <ProblemDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

interface ItemChoiceProps {
  lots: BilledLot[];
  currency: string;
  chosen: string[];
  onChange: (chosen: string[]) => void;
}

function ItemChoice({ lots, currency, chosen, onChange }: ItemChoiceProps): VNode {
  const toggle = (id: string) => onChange(chosen.includes(id) ? chosen.filter((one) => one !== id) : [...chosen, id]);
  return (
    <fieldset class="parcel-lots problem-lots">
      <legend>{t('problem.which')}</legend>
      {lots.map(({ auction, title, amount }) => (
        <label key={auction} class="check">
          <input
            type="checkbox"
            name="item"
            value={auction}
            checked={chosen.includes(auction)}
            onChange={() => toggle(auction)}
          />
          <span class="thumb">
            <Cover id={auction} />
          </span>
          <span class="truncate">{title}</span>
          <span class="money">{money(amount, currency)}</span>
        </label>
      ))}
    </fieldset>
  );
}

function ProblemDialog({ order, hat, onReported, onClose }: ProblemProps & { onClose: () => void }): VNode {
  const [reason, setReason] = useState<ProblemReason | undefined>(undefined);
  const [description, setDescription] = useState('');
  const { isBusy, problem, run } = useSingleAction();
  const attachments = useAttachments();
  const { photos, isReading } = attachments;
  // Fixed while the form is open, so that a retry after a lost response repeats the same request.
  const [lots] = useState(reportableLots(order));
  const [chosen, setChosen] = useState([order.auction]);
  const [first, ...others] = lots.filter((lot) => chosen.includes(lot.auction));
  const key = useMemo(freshId, [reason, description, photos, chosen]);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!reason || !first || isReading) return;
    const form = event.currentTarget as HTMLFormElement;
    run(async () => {
      const further = others.length > 0 && { lots: others.map((lot) => lot.auction) };
      await reportProblem(first, hat, { reason, description, ...further }, photos, key);
      forgetEdits(form);
      onClose();
      if (first.auction === order.auction) onReported();
      else navigate(orderHref(first, order.role === 'seller'));
    });
  };
  const reasons =
    (order.role === 'seller' && !openReturn(order)) || order.state === 'canceled'
      ? GENERAL_REASONS
      : [...ITEM_REASONS, ...GENERAL_REASONS];
  return (
    <Dialog title={t('problem.title')} onClose={onClose} testId="problem">
      <p class="muted">{t(lots.length > 1 ? 'problem.introMany' : 'problem.intro', { title: order.title })}</p>
      <form class="stack" onSubmit={submit}>
        <span hidden data-unsaved={String(description.trim() !== '' || photos.length > 0)} />
        {lots.length > 1 && <ItemChoice lots={lots} currency={order.currency} chosen={chosen} onChange={setChosen} />}
        <fieldset class="plain-list problem-reasons">
          <legend class={lots.length > 1 ? undefined : 'quiet'}>{t('problem.why')}</legend>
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
          disabled={!reason || !first || !description.trim()}
          aria-disabled={isBusy || isReading}
        >
          {t('problem.send')}
        </button>
      </form>
    </Dialog>
  );
}
