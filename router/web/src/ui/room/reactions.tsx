/** Reaction buttons, and the emoji that float up as viewers react. The edge sends only totals, however large the crowd. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { FEELINGS, type Feeling, type Felt } from '../../core/types';
import { compact, t } from '../../i18n';
import type { Channel } from '../../state/channel';

const EMOJI: Record<Feeling, string> = { heart: '❤️', clap: '👏', fire: '🔥', wow: '😮' };
const BURST_MAX = 6;
const FLOAT_MS = 2_400;
const TRAY_OPEN_MS = 4_000;

interface Floater {
  key: number;
  emoji: string;
  drift: number;
  delayMs: number;
}

export function Reactions({ room }: { room: Channel }): VNode {
  const felt = room.feed.value.felt;
  const previous = useRef<Felt | undefined>(undefined);
  /** Our own reactions float at once, so they are left out when the next totals include them. */
  const own = useRef<Partial<Felt>>({});
  const nextKey = useRef(0);
  const [floaters, setFloaters] = useState<Floater[]>([]);
  const [taps, setTaps] = useState(0);
  const launch = (kinds: Feeling[]) => {
    const burst = kinds.slice(0, BURST_MAX).map((kind, index) => ({
      key: (nextKey.current += 1),
      emoji: EMOJI[kind],
      drift: Math.random(),
      delayMs: index * 120,
    }));
    if (burst.length === 0) return;
    setFloaters((shown) => [...shown, ...burst].slice(-3 * BURST_MAX));
    window.setTimeout(() => setFloaters((shown) => shown.filter((one) => !burst.includes(one))), FLOAT_MS);
  };
  useEffect(() => {
    const [before, mine] = [previous.current, own.current];
    [previous.current, own.current] = [felt, {}];
    // Totals restart after a failover, so a difference can be negative.
    if (felt && before)
      launch(
        FEELINGS.flatMap((kind) =>
          Array<Feeling>(Math.max(0, Math.min(BURST_MAX, felt[kind] - before[kind] - (mine[kind] ?? 0)))).fill(kind),
        ),
      );
  }, [felt]);
  useEffect(() => {
    const timer = window.setTimeout(() => setTaps(0), TRAY_OPEN_MS);
    return () => window.clearTimeout(timer);
  }, [taps]);
  const react = (kind: Feeling) => {
    own.current[kind] = (own.current[kind] ?? 0) + 1;
    room.react(kind);
    launch([kind]);
    setTaps(taps + 1);
  };
  return (
    <div class="reactions" role="group" aria-label={t('feel.title')} data-testid="reactions" data-open={taps > 0}>
      {FEELINGS.map((kind) => (
        <button key={kind} type="button" class="rail-button" data-again data-feel={kind} onClick={() => react(kind)}>
          <span class="rail-icon" aria-hidden="true">
            {EMOJI[kind]}
          </span>
          <span class="quiet">{t(`feel.${kind}`)}</span>
          <span class="money">{felt?.[kind] ? compact(felt[kind]) : ''}</span>
        </button>
      ))}
      <div class="floaters" aria-hidden="true">
        {floaters.map(({ key, emoji, drift, delayMs }) => (
          <span key={key} style={{ '--drift': drift, animationDelay: `${delayMs}ms` }}>
            {emoji}
          </span>
        ))}
      </div>
    </div>
  );
}
