/**
 * Keeps rendered text current under a page translator.
 *
 * A translator replaces text nodes with its own elements. Preact would go on updating the detached nodes, so a button
 * could show one amount and send another. This hook leaves Preact no text node to hold: all text is rendered as an
 * element's `textContent`, and assigning that discards the old translation. The translator then translates the new text.
 *
 * Text with element siblings gets an `<x-text>` element of its own, which has no box. Text inside SVG is not supported.
 */
import { Signal } from '@preact/signals';
import { type ComponentChildren, options, type VNode } from 'preact';

/** Preact represents a text node as a vnode without a type, whose props are the text. */
interface MutableVNode {
  type: unknown;
  props: unknown;
}

/** Renders a signal that is passed as a child. The library's own component would write to a text node directly. */
const SignalText = ({ data }: { data: { value: ComponentChildren } }): ComponentChildren => data.value;

/** The text of `children`, or undefined if they include an element or a component. */
function plainText(children: unknown): string | undefined {
  const parts = [children].flat(Infinity);
  if (parts.some((part) => part !== null && (typeof part === 'object' || typeof part === 'function'))) return undefined;
  return parts.filter((part) => typeof part !== 'boolean').join('');
}

function rewrite(vnode: MutableVNode): void {
  if (vnode.type === null) {
    // An empty text node is never translated, and keeps its parent `:empty`.
    if (vnode.props !== '') Object.assign(vnode, { type: 'x-text', props: { textContent: String(vnode.props) } });
  } else if (typeof vnode.type === 'string') {
    const { children, ...attributes } = vnode.props as VNode['props'];
    const textContent = plainText(children);
    if (textContent) vnode.props = { ...attributes, textContent };
  } else if (vnode.type === (Signal.prototype as Partial<MutableVNode>).type) {
    vnode.type = SignalText;
  }
}

/** Call it before the first render. */
export function keepTextTranslatable(): void {
  const previous = options.vnode;
  options.vnode = (vnode) => {
    rewrite(vnode);
    previous?.(vnode);
  };
}
