/** Components whose code is downloaded when they are first rendered. */
import { signal } from '@preact/signals';
import type { ComponentType, VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { t } from '../../i18n';
import { toast } from './toast';

/** The component renders nothing until it has loaded. If loading fails, it calls its `onClose`. */
export function lazy<P extends object>(load: () => Promise<ComponentType<P>>): (props: P) => VNode | null {
  const loaded = signal<ComponentType<P> | undefined>(undefined);
  return function Lazy(props: P): VNode | null {
    useEffect(() => {
      load().then(
        (component) => (loaded.value = component),
        () => {
          toast(t('reason.unavailable'));
          (props as { onClose?: () => void }).onClose?.();
        },
      );
    }, []);
    const Component = loaded.value;
    return Component ? <Component {...props} /> : null;
  };
}
