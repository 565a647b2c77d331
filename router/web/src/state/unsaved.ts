/**
 * Detects unsaved input from DOM events, so that no form has to report it.
 *
 * `data-transient` exempts an element's fields, such as a chat draft. `data-unsaved="true"` or `"false"`, on a form or
 * in it, states the answer for a form that knows better.
 */

type Field = Element & Partial<Pick<HTMLInputElement, 'value' | 'checked' | 'type'>>;

interface Edit {
  /** The value before the first edit. A menu, a radio button and a form have none, and stay edited. */
  original: string | undefined;
  /** The value when its form was last submitted. */
  submitted?: string | undefined;
}

const edits = new Map<Field, Edit>();
/** The `data-unsaved` elements whose input the user has agreed to lose, until they enter more. */
const discarded = new Set<Element>();

const valueOf = (field: Field): string => String(field.type === 'checkbox' ? field.checked : field.value);

const REFUSAL = '.field-error,[aria-invalid=true],.bad[role=alert]';

/** A submitted form counts as saved, unless it shows a refusal. */
const isSaved = (field: Field, { original, submitted }: Edit): boolean =>
  valueOf(field) === original || (valueOf(field) === submitted && !field.closest('form')?.querySelector(REFUSAL));

function remember(field: Field | null, original?: string): void {
  for (const old of edits.keys()) if (!old.isConnected) edits.delete(old);
  const edit = field && edits.get(field);
  if (field && (!edit || (edit.submitted !== undefined && edit.submitted === original && isSaved(field, edit))))
    edits.set(field, { original });
}

function onEdit({ type, target }: Event): void {
  const field = target as Field;
  if (type === 'input') discarded.clear();
  if (type === 'beforeinput') remember(field, field.value);
  // Outside a form, a checkbox, menu or slider takes effect at once.
  else if (type === 'input')
    remember(field.closest('form') && field, field.type === 'checkbox' ? String(!field.checked) : undefined);
  // Outside rooms, a form's buttons add, remove and move its rows.
  else if (field.closest('.page form [type=button]')) remember(field.closest('form'));
}

function onSubmit({ target }: Event): void {
  // A form that has asked for confirmation has sent nothing yet.
  if (document.querySelector('.question')) return;
  for (const [field, edit] of edits) if ((target as Element).contains(field)) edit.submitted = valueOf(field);
}

export function trackEdits(): void {
  for (const type of ['beforeinput', 'input', 'click']) document.addEventListener(type, onEdit, true);
  document.addEventListener('submit', onSubmit);
}

/** Whether a reload could lose anything. It errs towards yes: an open dialog may hold an import or a checkout. */
export const hasUnsavedInput = (): boolean =>
  document.querySelector('dialog[open]') !== null ||
  [...edits].some(([field, { original }]) => field.isConnected && valueOf(field) !== original);

const isExempt = (field: Field): boolean =>
  field.matches('form,[type=search],[role=search] *,[data-transient],[data-transient] *,[data-unsaved] *') ||
  Boolean(field.closest('form')?.querySelector('[data-unsaved]'));

/** Whether `scope` holds input that is worth a question before it is left. */
export const hasUnsavedForm = (scope: Element = document.body): boolean =>
  [...scope.querySelectorAll('[data-unsaved=true]')].some((marker) => !discarded.has(marker)) ||
  [...edits].some(([field, edit]) => scope.contains(field) && !isExempt(field) && !isSaved(field, edit));

/** Call it when the user has agreed to lose the input, so that closing a sheet does not ask again as it goes Back. */
export function forgetEdits(scope: Element): void {
  for (const field of edits.keys()) if (scope.contains(field)) edits.delete(field);
  for (const marker of scope.querySelectorAll('[data-unsaved]')) discarded.add(marker);
}
