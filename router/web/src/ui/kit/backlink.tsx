/** The link above a heading that leads to the parent page. */
import type { VNode } from 'preact';
import { Back } from '../icons';

export const BackLink = ({ href, label }: { href: string; label: string }): VNode => (
  <a class="back" href={href}>
    <Back />
    {label}
  </a>
);
