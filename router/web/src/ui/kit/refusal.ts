/** Shows a refusal at the control that holds the field which the server named. */
import type { Problem } from '../../core/types';
import { locale, money, reason, t } from '../../i18n';

type Control = HTMLElement & Partial<Pick<HTMLInputElement, 'value' | 'type' | 'inputMode'>>;

/** `rates[2].country`, then `rates.country`, `rates[2]`, `rates` and `country`. */
export function fieldNames(path: string): string[] {
  const parents = [...path.matchAll(/[.[]/g)].map(({ index }) => path.slice(0, index));
  parents.reverse();
  return [...new Set([path, path.replace(/\[\d+\]/g, ''), ...parents, path.slice(path.lastIndexOf('.') + 1)])];
}

function findControl(scope: Element, path: string): Control | undefined {
  const shown = [...scope.querySelectorAll<Control>('[name],[data-field]')].filter((one) => one.offsetParent);
  const namesOf = (one: Control) => (one.dataset.field ?? one.getAttribute('name') ?? '').split(' ');
  // Of several controls with one name, as in a table's rows, none is known to be meant.
  return fieldNames(path)
    .map((name) => shown.filter((one) => namesOf(one).includes(name)))
    .find((found) => found.length === 1 || found[0]?.type === 'radio')?.[0];
}

function inUnits(limit: number, control: Control): string {
  const currency = control.closest<HTMLElement>('[data-currency]')?.dataset.currency;
  const isNumber = control.type === 'number' || ['numeric', 'decimal'].includes(control.inputMode ?? '');
  if (currency && isNumber) return money(limit, currency);
  const n = (limit / Number(control.dataset.scale ?? 1)).toLocaleString(locale.value);
  return isNumber || control.matches('select') ? n : t('form.characters', { n });
}

function explain(problem: Problem, control: Control): string {
  const { limit, minimum, code } = problem;
  const isBlank = control.value?.trim() === '';
  if (isBlank && code === 'invalid') return t('form.required');
  if (minimum != null) return t('form.atLeast', { limit: inUnits(minimum, control) });
  if (limit != null)
    return control.value === undefined
      ? t('form.tooMany', { limit })
      : t('form.atMost', { limit: inUnits(limit, control) });
  return code === 'invalid' ? t('form.invalid') : reason(code, problem);
}

/**
 * Marks and focuses the refused control in the form around `line`, and puts the message under it. `text` replaces the
 * message. Returns a function that undoes this, or `undefined` if the form has no such control.
 */
export function showAtField(line: Element, problem: Problem, text?: string): (() => void) | undefined {
  const scope = line.closest('form,dialog,.panel,main');
  const control = scope && problem.field ? findControl(scope, problem.field) : undefined;
  if (!control) return undefined;
  const message = Object.assign(document.createElement('p'), {
    id: `refusal-${problem.field}`,
    className: 'field-error',
    textContent: text ?? explain(problem, control),
  });
  message.setAttribute('role', 'alert');
  const field = control.closest('.field');
  if (field) field.append(message);
  else if (control.value === undefined) control.append(message);
  else (control.closest('.row,label') ?? control).after(message);
  const marks = { 'aria-invalid': 'true', 'aria-describedby': message.id };
  const previous = Object.keys(marks).map((name) => [name, control.getAttribute(name)] as const);
  for (const [name, value] of Object.entries(marks)) control.setAttribute(name, value);
  (control.querySelector<HTMLElement>('input,select,textarea') ?? control).focus({ preventScroll: true });
  message.scrollIntoView({ block: 'center' });
  return () => {
    message.remove();
    for (const [name, value] of previous)
      if (value === null) control.removeAttribute(name);
      else control.setAttribute(name, value);
  };
}
