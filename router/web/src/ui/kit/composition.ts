/**
 * The Korean keyboard of iOS keeps the last syllable open until the focus moves, and fires no composition events. If a
 * form empties its focused field, that syllable starts the next text.
 */

const ENDS_IN_HANGUL = /\p{Script=Hangul}$/u;

function endComposition(): void {
  const field = document.activeElement as HTMLInputElement | null;
  if (!field?.matches('input,textarea') || !ENDS_IN_HANGUL.test(field.value.slice(0, field.selectionEnd ?? 0))) return;
  // Another field keeps the keyboard open, which `blur()` would close. iOS zooms in on one with smaller text.
  const other = document.createElement('input');
  other.style.cssText = 'position:absolute;opacity:0;font-size:16px';
  field.after(other);
  other.focus({ preventScroll: true });
  field.focus({ preventScroll: true });
  other.remove();
}

/** Ends the syllable in the focused field whenever a form is submitted. */
export function endCompositionOnSubmit(): void {
  document.addEventListener('submit', endComposition, true);
}
