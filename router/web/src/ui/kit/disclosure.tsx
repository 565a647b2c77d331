/** A collapsible section. Closing it unmounts its content, which stops its requests, unless that holds unsaved input. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { hasUnsavedForm } from '../../state/unsaved';

interface DisclosureProps {
  title: string;
  testId: string;
  startsOpen?: boolean;
  isPanel?: boolean;
  children: ComponentChildren;
}

export function Disclosure({ title, testId, startsOpen = false, isPanel = false, children }: DisclosureProps): VNode {
  const [isOpen, setOpen] = useState(startsOpen);
  const [isMounted, setMounted] = useState(startsOpen);
  const toggle = ({ currentTarget: details }: { currentTarget: HTMLDetailsElement }): void => {
    setOpen(details.open);
    setMounted(details.open || hasUnsavedForm(details));
  };
  return (
    <details class={isPanel ? 'panel disclosure' : 'disclosure'} open={isOpen} onToggle={toggle}>
      <summary data-testid={testId}>{title}</summary>
      {isMounted && <div class="stack">{children}</div>}
    </details>
  );
}
