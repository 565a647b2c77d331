/** Starts a lot, at the price and time that the seller confirms. A start cannot be undone. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { parseMoney, plainMoney } from '../../../core/money';
import { type Lot, shownNumber } from '../../../core/show';
import { type Key, t } from '../../../i18n';
import { countPreBids, startLot, startLotWith } from '../../../net/studio';
import { useSingleAction } from '../../../state/action';
import { closeSheet, sheetValue } from '../../../state/sheets';
import type { ShowRoom } from '../../../state/show';
import { Confirm } from '../../kit/dialog';
import { ErrorLine } from '../../kit/states';
import { termsLine } from '../desk';
import { AmountField, DurationField } from '../fields';
import { LotSummary } from './summary';

async function priceError(show: string, lot: Lot, price: number): Promise<Key | undefined> {
  if (price <= lot.start_price) return undefined;
  if (price > (lot.buy_now ?? price)) return 'studio.run.aboveBuyNow';
  const counts = await countPreBids(show, { lot: lot.auction });
  return counts[lot.auction] ? 'studio.run.hasPreBids' : undefined;
}

export function RunNowDialog({ room, lot, onClose }: { room: ShowRoom; lot: Lot; onClose: () => void }): VNode {
  const { auction: id, currency } = lot;
  const action = useSingleAction();
  // A field that the seller leaves alone follows the lot, and is not sent.
  const [typedPrice, setPrice] = useState<string | undefined>(undefined);
  const [chosenMs, setDurationMs] = useState<number | undefined>(undefined);
  const [price, durationMs] = [typedPrice ?? plainMoney(lot.start_price, currency), chosenMs ?? lot.duration_ms];
  const [error, setError] = useState<Key | undefined>(undefined);
  const start = async () => {
    const parsed = parseMoney(price, currency);
    const wrong = parsed.ok ? await priceError(room.id, lot, parsed.minor) : 'studio.err.price';
    setError(wrong);
    if (!parsed.ok || wrong) return;
    const terms = {
      ...(parsed.minor !== lot.start_price && { start_price: parsed.minor }),
      ...(durationMs !== lot.duration_ms && { duration_ms: durationMs }),
    };
    const isChanged = Object.keys(terms).length > 0;
    room.changed(await (isChanged ? startLotWith(room.id, id, terms) : startLot(room.id, id)));
    onClose();
    // On a phone, the queue covers the running lot's controls.
    if (sheetValue('panel') !== null) closeSheet();
  };
  return (
    <Confirm
      title={t('studio.lot.runTitle', { n: shownNumber(lot) })}
      yes={t('studio.lot.run')}
      onYes={() => action.run(start)}
      onNo={onClose}
    >
      <div class="queue-lot">
        <LotSummary lot={lot}>{termsLine(lot)}</LotSummary>
      </div>
      <div class="field-pair" data-transient>
        <AmountField
          name="run-start"
          apiField="start_price"
          label="studio.field.start"
          currency={currency}
          value={price}
          onInput={setPrice}
        />
        <DurationField name="run-duration" value={durationMs} onChange={setDurationMs} />
      </div>
      {room.show.value?.stream == null && (
        <p class="banner warn" data-testid="no-video">
          {t('studio.noVideo.text', { title: lot.title })}
        </p>
      )}
      <ErrorLine problem={action.problem} text={error && t(error)} />
    </Confirm>
  );
}

/** Opens the dialog for the next lot. Key it by that lot, so that typed terms never pass to another. */
export function AdjustButton({ room, lot }: { room: ShowRoom; lot: Lot }): VNode {
  const [isOpen, setIsOpen] = useState(false);
  return (
    <>
      <button type="button" class="button small soft" data-testid="adjust-lot" onClick={() => setIsOpen(true)}>
        {t('studio.run.adjust')}
      </button>
      {isOpen && <RunNowDialog room={room} lot={lot} onClose={() => setIsOpen(false)} />}
    </>
  );
}
