/** A text field for an amount of money that groups its digits while the user types. */
import type { InputHTMLAttributes, Ref, VNode } from 'preact';
import { minorDigits, regroup } from '../core/money';

interface AmountInputProps extends Pick<
  InputHTMLAttributes,
  'id' | 'name' | 'placeholder' | 'aria-invalid' | 'aria-describedby' | 'aria-label' | 'enterkeyhint'
> {
  value: string;
  currency: string;
  onValue: (text: string) => void;
  inputRef?: Ref<HTMLInputElement>;
}

export function AmountInput({ value, currency, onValue, inputRef, ...rest }: AmountInputProps): VNode {
  const edit = (input: HTMLInputElement, { data, inputType = '' }: InputEvent) => {
    // Changing the text would end an IME composition.
    if (inputType === 'insertCompositionText') return onValue(input.value);
    const isKeystroke = inputType.startsWith('delete') || /^[\d.]$/.test(data ?? '');
    const caret = input.selectionStart ?? input.value.length;
    const next = regroup({ before: value, text: input.value, caret, isKeystroke }, currency);
    if (next.text !== input.value) {
      input.value = next.text;
      input.setSelectionRange(next.caret, next.caret);
    }
    onValue(next.text);
  };
  return (
    <input
      {...rest}
      ref={inputRef ?? null}
      class="money"
      inputMode={minorDigits(currency) > 0 ? 'decimal' : 'numeric'}
      autocomplete="off"
      value={value}
      onInput={(event) => edit(event.currentTarget, event)}
    />
  );
}
