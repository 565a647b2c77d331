/** A collapsible section. Its content is mounted only while it is open, so a closed one sends no requests. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';

interface DisclosureProps {
  title: string;
  testId: string;
  startsOpen?: boolean;
  isPanel?: boolean;
  children: ComponentChildren;
}

export function Disclosure({ title, testId, startsOpen = false, isPanel = false, children }: DisclosureProps): VNode {
  const [isOpen, setOpen] = useState(startsOpen);
  return (
    <details
      class={isPanel ? 'panel disclosure' : 'disclosure'}
      open={isOpen}
      onToggle={(event) => setOpen(event.currentTarget.open)}
    >
      <summary data-testid={testId}>{title}</summary>
      {isOpen && <div class="stack">{children}</div>}
    </details>
  );
}
