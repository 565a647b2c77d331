/** Detects unsaved input from DOM events, so that no form has to report it. It errs towards "unsaved". */

type Field = Element & { value?: string };

/** Each edited element, with its text before the first edit. Other controls have none, and stay edited. */
const edited = new Map<Field, string | undefined>();

function remember(field: Field | null, original?: string): void {
  for (const old of edited.keys()) if (!old.isConnected) edited.delete(old);
  if (field && !edited.has(field)) edited.set(field, original);
}

function onEdit({ type, target }: Event): void {
  const field = target as Field;
  if (type === 'beforeinput') remember(field, field.value);
  // Outside a form, a checkbox, menu or slider takes effect at once.
  else if (type === 'input') remember(field.closest('form') && field);
  // Outside rooms, a form's buttons add, remove and move its rows.
  else if (field.closest('.page form [type=button]')) remember(field.closest('form'));
}

export function trackEdits(): void {
  for (const type of ['beforeinput', 'input', 'click']) document.addEventListener(type, onEdit, true);
}

/** An open dialog counts too: it may hold an import, a confirmation or a checkout. */
export const hasUnsavedInput = (): boolean =>
  document.querySelector('dialog[open]') !== null ||
  [...edited].some(([field, original]) => field.isConnected && (original === undefined || field.value !== original));
