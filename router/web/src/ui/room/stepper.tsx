/** The field of a custom bid or a pre-bid, between buttons that lower and raise it by one increment. */
import type { Ref, VNode } from 'preact';
import { fieldMoney, parseMoney } from '../../core/money';
import { stepAmount } from '../../core/terms';
import type { Auction } from '../../core/types';
import { locale, money, t } from '../../i18n';
import { AmountInput } from '../amount';

/** Cancelling mousedown keeps the focus in the field, and so the keyboard open. */
export const keepFocus = (event: Event): void => event.preventDefault();

interface BidStepperProps {
  id: string;
  label: string;
  auction: Pick<Auction, 'currency' | 'increments'>;
  least: number;
  text: string;
  error: string;
  onText: (text: string) => void;
  inputRef?: Ref<HTMLInputElement>;
}

export function BidStepper({ id, label, auction, least, text, error, onText, inputRef }: BidStepperProps): VNode {
  const { currency, increments } = auction;
  const parsed = parseMoney(text, currency);
  const stepButton = (direction: 1 | -1) => {
    const next = stepAmount(parsed.ok ? parsed.minor : undefined, direction, least, increments);
    return (
      <button
        type="button"
        class="icon-button soft"
        aria-label={t(direction > 0 ? 'room.stepUp' : 'room.stepDown')}
        data-again
        data-step-by={direction}
        onMouseDown={keepFocus}
        onClick={() => onText(fieldMoney(next, currency))}
      >
        {direction > 0 ? '+' : '−'}
      </button>
    );
  };
  return (
    <>
      <div class="bid-stepper">
        {stepButton(-1)}
        <AmountInput
          id={id}
          inputRef={inputRef ?? null}
          currency={currency}
          value={text}
          onValue={onText}
          enterkeyhint="go"
          aria-label={label}
          placeholder={t('room.customHint', { amount: money(least, currency) })}
          aria-invalid={error !== ''}
          aria-describedby={error ? `${id}-error` : undefined}
        />
        {/* A phone's numeric keyboard has no 만. */}
        {locale.value === 'ko-KR' && currency === 'KRW' && (
          <button
            type="button"
            class="icon-button soft"
            data-testid="ten-thousand"
            onMouseDown={keepFocus}
            onClick={() => onText(text.includes('만') ? text : `${text}만`)}
          >
            만
          </button>
        )}
        {stepButton(1)}
      </div>
      {error && (
        <p class="field-error" id={`${id}-error`} role="alert">
          {error}
        </p>
      )}
    </>
  );
}
