/**
 * The countdown's digits and bar, written straight to the DOM before each paint.
 *
 * When a bid cuts the time, the lost chunk breaks off the bar, the digits jolt and the lost seconds fly off. With
 * reduced motion the chunk and the seconds appear without moving.
 */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { formatLeft, spokenMark } from '../core/countdown';
import { t, when } from '../i18n';
import type { Room } from '../state/room';
import { announce } from './announce';
import { useFrames } from './frame';
import { Bolt, Hold } from './icons';
import { formatShift, formatSpan } from './words';
import '../styles/countdown.css';

const JUMP_VISIBLE_MS = 2_400;
const URGENT_MS = 10_000;
/** The bar moves in steps of about half a pixel, which looks smooth and saves most repaints. */
const BAR_STEPS = 800;

/** A change of the deadline, with the bar's length before and after it as shares of the whole. */
interface Jump { key: number; ms: number; from: number; to: number }

function clockText(leftMs: number | undefined): string {
  if (leftMs === undefined) return '–:––';
  const text = formatLeft(leftMs);
  return text.includes(':') ? text : t('time.seconds', { s: text });
}

export function CountdownView({ room }: { room: Room }): VNode | null {
  const digits = useRef<HTMLSpanElement>(null);
  const bar = useRef<HTMLDivElement>(null);
  const last = useRef(Infinity);
  const [stage, setStage] = useState<'calm' | 'urgent' | 'closing'>('calm');
  const auction = room.auction.value;
  const isRunning = auction?.phase === 'live';
  const isStale = room.isStale.value;
  const totalMs = Math.max(1, auction?.duration_ms ?? 1);

  useFrames(() => {
    const left = room.isStale.peek() ? undefined : room.left();
    const span = digits.current;
    if (!span) return;
    const text = clockText(left);
    if (span.textContent !== text) span.textContent = text;
    if (left === undefined) {
      delete span.dataset.leftMs;
      return;
    }
    span.dataset.held = String(room.countdown.isHeld);
    span.dataset.leftMs = left.toFixed(1);
    const scale = `scaleX(${Math.round(Math.min(1, left / totalMs) * BAR_STEPS) / BAR_STEPS})`;
    if (bar.current && bar.current.style.transform !== scale) bar.current.style.transform = scale;
    setStage(!isRunning || left >= URGENT_MS ? 'calm' : left > 0 ? 'urgent' : 'closing');
    if (!isRunning) return;
    const mark = spokenMark(last.current, left);
    if (mark !== undefined && Number.isFinite(last.current)) announce(t('say.left', { n: mark }));
    last.current = left;
  }, isRunning, [room, auction?.phase, auction?.left_ms, totalMs, isStale]);

  const jump = useJump(room, totalMs);
  if (!auction || auction.phase === 'closed') return null;
  const isHeld = room.held.value && isRunning && !isStale;
  const isCut = jump !== undefined && jump.ms < 0;
  const label = isStale ? t('room.timeUnknown') : isRunning ? t(stage === 'closing' ? 'room.closing' : 'room.timeLeft')
    : auction.phase === 'paused' ? t('room.paused')
      : auction.start_at_ms == null ? t('room.notStarted') : t('room.startsAt', { when: when(auction.start_at_ms) });
  return (
    <div class={`clock ${isStale ? 'unknown' : stage} ${isHeld ? 'held' : ''}`} data-jolt={isCut ? jump.key % 2 : undefined}>
      <div class="clock-face">
        <p class="clock-label" id="clock-label">{label}</p>
        <div role="timer" aria-live="off" aria-labelledby="clock-label" class="digits" translate={false} data-testid="countdown">
          {isRunning || auction.phase === 'paused' ? <span key="running" ref={digits} /> : <span key="waiting">{formatSpan(auction.duration_ms)}</span>}
        </div>
        {jump && <span key={jump.key} class={`clock-shift ${isCut ? 'cut' : 'more'}`} data-testid="cut-chip">{isCut && <Bolt />}{formatShift(jump.ms)}</span>}
      </div>
      <div class="clock-bar" aria-hidden="true">
        <div class="clock-fill" ref={bar} />
        {isCut && <div key={jump.key} class="clock-chunk" style={{ left: `${jump.to * 100}%`, width: `${(jump.from - jump.to) * 100}%` }} />}
      </div>
      {isHeld && <p class="held-note" role="status"><Hold />{t('room.held')}</p>}
    </div>
  );
}

function useJump(room: Room, totalMs: number): Jump | undefined {
  const [jump, setJump] = useState<Jump | undefined>(undefined);
  const shown = room.shown.value;
  useEffect(() => {
    if (!shown) return;
    const { event, key, leftBefore = 0 } = shown;
    const ms = event.ty === 'bid' ? (event.extended_ms ?? 0) - (event.cut_ms ?? 0) : event.ty === 'extend' || event.ty === 'remove' ? (event.dms ?? 0) : 0;
    const share = (left: number) => Math.min(1, Math.max(0, left / totalMs));
    if (ms !== 0) setJump({ key, ms, from: share(leftBefore), to: share(leftBefore + ms) });
  }, [shown?.key]);
  useEffect(() => {
    const timer = jump && window.setTimeout(() => setJump(undefined), JUMP_VISIBLE_MS);
    return () => window.clearTimeout(timer);
  }, [jump]);
  return jump;
}
