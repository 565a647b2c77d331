/**
 * Protects work that a reload would lose. iOS never fires `beforeunload` (webkit.org/b/219102), so the gesture that
 * reloads by accident, pull to refresh, is disabled too.
 */

const guards = new Set<() => boolean>();
const hasWork = (): boolean => [...guards].some((applies) => applies());
const confirmUnload = (event: Event): void => void (hasWork() && event.preventDefault());

function updateGesture(): void {
  document.documentElement.style.overscrollBehaviorY = hasWork() ? 'none' : '';
}

/** Guards the page while `applies` is true, until the returned function is called. */
export function guardUnload(applies = () => true): () => void {
  guards.add(applies);
  addEventListener('beforeunload', confirmUnload);
  // The style must be in place before a gesture starts.
  for (const type of ['input', 'touchend']) addEventListener(type, updateGesture);
  updateGesture();
  return () => {
    guards.delete(applies);
    updateGesture();
  };
}
