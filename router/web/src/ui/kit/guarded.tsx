/** A button that ignores a tap that was aimed at whatever stood in its place a moment ago. */
import type { ButtonHTMLAttributes, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';

/** Long enough for a late or repeated tap, and shorter than reading a new label takes. */
const SETTLE_MS = 500;

interface GuardedButtonProps extends Omit<ButtonHTMLAttributes, 'type' | 'role'> {
  type?: 'button' | 'submit';
  /** Identifies what a tap does, and to what. For a button in a list whose rows move, include the row's position. */
  meaning?: unknown;
  settleMs?: number;
}

/**
 * Ignores activation for `settleMs` after it appears and after each change of `meaning`. Meanwhile it is `aria-disabled`,
 * because a disabled button would lose the keyboard focus.
 */
export function GuardedButton({
  meaning,
  settleMs = SETTLE_MS,
  type = 'button',
  onClick,
  ...props
}: GuardedButtonProps): VNode {
  // A new object for each change, so that returning to an earlier meaning counts too.
  const current = useMemo(() => ({}), [meaning]);
  const [settled, settle] = useState<object | undefined>(undefined);
  useEffect(() => {
    const timer = window.setTimeout(() => settle(current), settleMs);
    return () => window.clearTimeout(timer);
  }, [current, settleMs]);
  if (settled === current) return <button {...props} type={type} onClick={onClick} />;
  return <button {...props} type={type} aria-disabled data-settling onClick={(event) => event.preventDefault()} />;
}
