/** The rail's menu, which holds the actions that a viewer rarely needs, so that they do not cover the video. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { Check, More } from '../icons';

export interface MenuItem {
  icon: VNode;
  label: string;
  testId: string;
  isOn?: boolean;
  onChoose: () => void;
}

export function RoomMenu({ items }: { items: (MenuItem | false)[] }): VNode {
  const [isOpen, setOpen] = useState(false);
  const toggle = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (!isOpen) return undefined;
    const onOutside = ({ target }: Event) => toggle.current?.parentElement?.contains(target as Node) || setOpen(false);
    for (const type of ['click', 'focusin']) document.addEventListener(type, onOutside);
    return () => {
      for (const type of ['click', 'focusin']) document.removeEventListener(type, onOutside);
    };
  }, [isOpen]);
  // A sheet or dialog that an item opens returns the focus to where it was.
  const close = () => {
    toggle.current?.focus();
    setOpen(false);
  };
  const choose = (item: MenuItem) => {
    close();
    item.onChoose();
  };
  return (
    <div class="room-menu" onKeyDown={({ key }) => key === 'Escape' && close()}>
      <button
        ref={toggle}
        type="button"
        class="rail-button"
        aria-expanded={isOpen}
        data-testid="room-menu"
        onClick={() => setOpen(!isOpen)}
      >
        <span class="rail-icon">
          <More />
        </span>
        {t('room.more')}
      </button>
      {isOpen && (
        <div class="room-menu-items">
          {items.map(
            (item) =>
              item && (
                <button
                  key={item.testId}
                  type="button"
                  aria-pressed={item.isOn}
                  data-testid={item.testId}
                  onClick={() => choose(item)}
                >
                  {item.icon}
                  <span>{item.label}</span>
                  {item.isOn && <Check />}
                </button>
              ),
          )}
        </div>
      )}
    </div>
  );
}
