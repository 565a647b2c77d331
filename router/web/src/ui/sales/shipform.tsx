/** Enters a parcel's carrier and tracking number. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useId, useState } from 'preact/hooks';
import { carrierName, suggestedCarriers, trackingUrl } from '../../core/carriers';
import { isReadyToShip, type ParcelDetails, type Shipment } from '../../core/parcels';
import { SHIPMENT_FIELD_MAX } from '../../core/tracking';
import type { Problem } from '../../core/types';
import { reason, t } from '../../i18n';
import { shipParcel } from '../../net/parcels';
import { useSingleAction } from '../../state/action';
import { localStore } from '../../storage';
import { submitted } from '../kit/forms';
import { ErrorLine } from '../kit/states';

const CARRIER_STORE = 'rushroom.carrier';

/** Most sellers use one carrier, so each form starts with the last one used. */
export const lastCarrier = signal(localStore.get(CARRIER_STORE) ?? '');

export function rememberCarrier(carrier: string): void {
  lastCarrier.value = carrier;
  localStore.set(CARRIER_STORE, carrier);
}

export const shipErrorText = (problem: Problem): string =>
  problem.code === 'stale' ? t('parcels.stale') : reason(problem.code, problem);

interface CarrierFieldProps {
  label: string;
  /** The destination, which selects the suggestions. */
  country: string | undefined;
  value: string;
  onChange: (carrier: string) => void;
}

export function CarrierField({ label, country, value, onChange }: CarrierFieldProps): VNode {
  const listId = useId();
  return (
    <div>
      <label class="field">
        {label}
        <input
          name="carrier"
          list={listId}
          required
          maxLength={SHIPMENT_FIELD_MAX}
          autocomplete="off"
          value={value}
          onInput={(event) => onChange(event.currentTarget.value)}
        />
      </label>
      <datalist id={listId}>
        {suggestedCarriers(country).map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </div>
  );
}

export function TrackingLink({ carrier, trackingNumber }: Shipment): VNode {
  const url = trackingUrl(carrier, trackingNumber);
  const text = `${carrier} ${trackingNumber}`;
  if (!url) return <span class="digits">{text}</span>;
  return (
    <a class="digits" href={url} target="_blank" rel="noopener noreferrer">
      {text}
    </a>
  );
}

interface ShipFormProps {
  parcel: ParcelDetails;
  onShipped: (shipment: Shipment) => void;
}

export function ParcelShipForm({ parcel, onShipped }: ShipFormProps): VNode {
  const [typedCarrier, setTypedCarrier] = useState(parcel.carrier);
  const { isBusy, problem, run } = useSingleAction();
  // The parcel when the seller began to type. The list may get a new address meanwhile.
  const [shown, setShown] = useState<ParcelDetails | undefined>(undefined);
  const submit = (event: Event) => {
    const value = submitted(event);
    const shipment = { carrier: carrierName(value('carrier')), trackingNumber: value('tracking') };
    run(async () => {
      setShown(undefined);
      await shipParcel(shown ?? parcel, shipment);
      rememberCarrier(shipment.carrier);
      onShipped(shipment);
    });
  };
  return (
    <form class="parcel-ship" onSubmit={submit} onInput={() => setShown(shown ?? parcel)}>
      <CarrierField
        label={t('order.carrier')}
        country={parcel.address?.country}
        value={typedCarrier ?? lastCarrier.value}
        onChange={setTypedCarrier}
      />
      <label class="field">
        {t('order.tracking')}
        <input
          name="tracking"
          data-field="tracking_number"
          maxLength={SHIPMENT_FIELD_MAX}
          autocomplete="off"
          defaultValue={parcel.tracking_number ?? ''}
        />
      </label>
      <button type="submit" class="button" data-action="ship" aria-disabled={isBusy}>
        {t(isReadyToShip(parcel) ? 'order.action.ship' : 'ui.save')}
      </button>
      {problem && <ErrorLine problem={problem} text={shipErrorText(problem)} />}
    </form>
  );
}
