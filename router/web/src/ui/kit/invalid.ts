/** After a submission that a form's own checks refuse, brings the first marked control into view. */
export function focusInvalidFields(): void {
  document.addEventListener('submit', ({ target }) =>
    // The form renders its marks first.
    setTimeout(() => {
      const invalid = (target as Element).querySelector<HTMLElement>('form:not([data-transient]) [aria-invalid=true]');
      if (!document.activeElement?.matches('[aria-invalid=true]')) invalid?.focus();
    }),
  );
}
