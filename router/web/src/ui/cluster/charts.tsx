/** Time series of the cluster's bids, latency, audience and clock stalls. The charts share one cursor. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { axisMax, type Sample } from '../../core/cluster';
import { compact, type Key, locale, t } from '../../i18n';
import { samples } from '../../state/cluster';
import { formatNumber } from './parts';

const SPANS_MIN = [1, 5, 10];
const spanMin = signal(1);
const cursorMs = signal<number | undefined>(undefined);

interface Series {
  label: Key;
  tone: string;
  read: (sample: Sample) => number | null;
}
/** The first series is the headline. `floor` is the least maximum of the axis, so that noise stays flat. */
interface ChartSpec {
  id: string;
  title: Key;
  unit: string;
  floor: number;
  series: [Series, ...Series[]];
}

const CHARTS: ChartSpec[] = [
  {
    id: 'bids',
    title: 'cluster.chart.bids',
    unit: '/s',
    floor: 10,
    series: [
      { label: 'cluster.chart.all', tone: 'brand', read: (s) => s.accepted + s.rejected + s.failed },
      { label: 'cluster.chart.accepted', tone: 'good', read: (s) => s.accepted },
      { label: 'cluster.chart.failed', tone: 'bad', read: (s) => s.failed },
    ],
  },
  {
    id: 'latency',
    title: 'cluster.chart.latency',
    unit: 'ms',
    floor: 10,
    series: [
      { label: 'cluster.chart.p99', tone: 'brand', read: (s) => s.p99_ms },
      { label: 'cluster.chart.p50', tone: 'good', read: (s) => s.p50_ms },
    ],
  },
  {
    id: 'viewers',
    title: 'cluster.chart.viewers',
    unit: '',
    floor: 10,
    series: [
      { label: 'cluster.chart.sockets', tone: 'brand', read: (s) => s.sockets },
      { label: 'cluster.chart.video', tone: 'good', read: (s) => s.viewers },
    ],
  },
  {
    id: 'stalls',
    title: 'cluster.chart.stalls',
    unit: 'ms',
    floor: 100,
    series: [{ label: 'cluster.chart.worstShard', tone: 'warn', read: (s) => s.stall_ms }],
  },
];

/** Seconds without a value that a line still bridges. */
const GAP_MAX_S = 5;

/** Splits a series into runs of [seconds since `startMs`, percent from the top]. */
function runsOf(shown: Sample[], series: Series, startMs: number, max: number): [number, number][][] {
  const runs: [number, number][][] = [];
  for (const sample of shown) {
    const value = series.read(sample);
    if (value === null) continue;
    const point: [number, number] = [(sample.at_ms - startMs) / 1_000, Math.round(1_000 - (value / max) * 1_000) / 10];
    const run = runs.at(-1);
    if (run && point[0] - (run.at(-1)?.[0] ?? 0) <= GAP_MAX_S) run.push(point);
    else runs.push([point]);
  }
  return runs;
}

const linePath = (runs: [number, number][][]): string => runs.map((run) => `M${run.join('L')}`).join('');
/** A value without neighbors has no line, so it is drawn as a dot. */
const dotsPath = (runs: [number, number][][]): string =>
  runs.map((run) => (run.length === 1 ? `M${run.join()}h0` : '')).join('');
const areaPath = (runs: [number, number][][]): string =>
  runs.map((run) => `M${run[0]?.[0]},100L${run.join('L')}V100Z`).join('');
const clockTime = (unixMs: number): string =>
  new Date(unixMs).toLocaleTimeString(locale.value, {
    hour: '2-digit',
    minute: '2-digit',
    second: '2-digit',
    hourCycle: 'h23',
  });

function Chart({
  spec,
  shown,
  startMs,
  spanS,
}: {
  spec: ChartSpec;
  shown: Sample[];
  startMs: number;
  spanS: number;
}): VNode {
  const [headline] = spec.series;
  const peak = Math.max(0, ...spec.series.flatMap((series) => shown.map((sample) => series.read(sample) ?? 0)));
  const max = axisMax(Math.max(spec.floor, peak));
  const pointed = shown.find((sample) => sample.at_ms === cursorMs.value);
  const current = pointed ?? shown.slice(-GAP_MAX_S).findLast((sample) => headline.read(sample) !== null);
  const valueOf = (series: Series): string => {
    const value = current && series.read(current);
    return typeof value === 'number' ? formatNumber(value) : '–';
  };
  const point = (event: PointerEvent & { currentTarget: Element }): void => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    cursorMs.value = startMs + Math.round(((event.clientX - left) / width) * spanS) * 1_000;
  };
  return (
    <figure class="panel ops-chart" data-chart={spec.id} data-peak={peak}>
      <figcaption>
        <span class="ops-label">{t(spec.title)}</span>
        <span class="ops-figure">
          {valueOf(headline)}
          <small>{spec.unit}</small>
        </span>
      </figcaption>
      <div class="ops-plot">
        <span class="ops-axis-y" aria-hidden="true">
          <span>{compact(max)}</span>
          <span>{compact(max / 2)}</span>
          <span>0</span>
        </span>
        <svg
          viewBox={`0 0 ${spanS} 100`}
          preserveAspectRatio="none"
          role="img"
          aria-label={t('cluster.chart.peak', { title: t(spec.title), peak: formatNumber(peak) + spec.unit })}
          onPointerMove={point}
          onPointerLeave={() => (cursorMs.value = undefined)}
        >
          <path class="grid" d={`M0,0H${spanS}M0,50H${spanS}M0,100H${spanS}`} />
          {spec.series.toReversed().map((series) => {
            const runs = runsOf(shown, series, startMs, max);
            return (
              <g key={series.label} class={`tone-${series.tone}`}>
                {series === headline && <path class="area" d={areaPath(runs)} />}
                <path class="line" d={linePath(runs)} />
                <path class="line dots" d={dotsPath(runs)} />
              </g>
            );
          })}
          {pointed && <path class="cursor" d={`M${(pointed.at_ms - startMs) / 1_000},0V100`} />}
        </svg>
        <span class="ops-axis-x" aria-hidden="true">
          {shown.length > 0 && (
            <>
              <span>{clockTime(startMs)}</span>
              {pointed && <strong>{clockTime(pointed.at_ms)}</strong>}
              <span>{clockTime(startMs + spanS * 1_000)}</span>
            </>
          )}
        </span>
      </div>
      <ul class="ops-legend">
        {spec.series.map((series) => (
          <li key={series.label}>
            <span class={`ops-stroke tone-${series.tone}`} />
            {t(series.label)} <strong>{valueOf(series)}</strong>
          </li>
        ))}
      </ul>
    </figure>
  );
}

export function Charts(): VNode {
  const spanS = spanMin.value * 60;
  const startMs = (samples.value.at(-1)?.at_ms ?? 0) - spanS * 1_000;
  const shown = samples.value.filter((sample) => sample.at_ms >= startMs);
  return (
    <section class="ops-section" aria-labelledby="traffic-title">
      <div class="panel-head">
        <h2 id="traffic-title">{t('cluster.traffic')}</h2>
        <div class="segmented" role="group" aria-label={t('cluster.chart.span')}>
          {SPANS_MIN.map((n) => (
            <button key={n} type="button" aria-pressed={n === spanMin.value} onClick={() => (spanMin.value = n)}>
              {t('cluster.minutes', { n })}
            </button>
          ))}
        </div>
      </div>
      <div class="ops-charts">
        {CHARTS.map((spec) => (
          <Chart key={spec.id} spec={spec} shown={shown} startMs={startMs} spanS={spanS} />
        ))}
      </div>
    </section>
  );
}
