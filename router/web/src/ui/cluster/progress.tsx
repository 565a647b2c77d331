/** Replica moves: those in progress, those that have finished, and the overrides that constrain them. */
import type { VNode } from 'preact';
import { type Move, MOVE_STEPS, type Overview, type PlannedMove, type Shard } from '../../core/cluster';
import { isKey, type Key, seconds, t } from '../../i18n';
import { pending, pendingPeak } from '../../state/cluster';
import { formatDate, Meter, nodeName, NodeText, OperationButton, Section, ShardLink, shardName, Table } from './parts';

/** The reconciler reports what a move waits for only as English text. */
const WAIT_REASONS: [RegExp, Key][] = [
  [/closes soon/, 'cluster.wait.closing'],
  [/node (\d+) is at its limit/, 'cluster.wait.queued'],
  [/node (\d+) (?:is catching up|has not opened)/, 'cluster.wait.copying'],
  [/node (\d+) has not deleted/, 'cluster.wait.deleting'],
  [/node (\d+) is unreachable/, 'cluster.wait.unreachable'],
  [/node (\d+) is short of disk/, 'cluster.wait.disk'],
  [/no reachable leader/, 'cluster.wait.leader'],
  [/membership change/, 'cluster.wait.membership'],
];

export function waitReason(why: string): string {
  for (const [pattern, key] of WAIT_REASONS) {
    const match = pattern.exec(why);
    if (match) return t(key, { id: match[1] ?? '' });
  }
  return why;
}

export function routeOf({ from, to }: PlannedMove): string {
  if (from !== null && to !== null) return `${nodeName(from)} → ${nodeName(to)}`;
  if (to !== null) return t('cluster.move.add', { id: to });
  return from === null ? t('cluster.move.leadership') : t('cluster.move.remove', { id: from });
}

function stateOf(shard: Shard, move: Move | undefined, overview: Overview): string {
  const [wait, step] = [
    overview.waits.find((one) => one.shard === shard.id),
    `cluster.step.${move?.step.replace(' ', '_')}`,
  ];
  if (move?.back) return t('cluster.step.back');
  if (wait) return waitReason(wait.why);
  return isKey(step) ? t(step) : t(overview.paused ? 'cluster.paused' : 'cluster.step.queued');
}

function nextMove(shard: Shard): PlannedMove {
  const goal = shard.goal ?? shard.replicas;
  return {
    shard: shard.id,
    from: shard.replicas.find((id) => !goal.includes(id)) ?? null,
    to: goal.find((id) => !shard.replicas.includes(id)) ?? null,
  };
}

export function ProgressBar(): VNode {
  const total = Math.max(1, pendingPeak.value);
  const done = total - pending.value.length;
  return (
    <div
      class="ops-progress"
      role="progressbar"
      aria-label={t('cluster.progress')}
      aria-valuemin={0}
      aria-valuemax={total}
      aria-valuenow={done}
    >
      <Meter share={done / total} />
      <span class="money">{t('cluster.progress.count', { done, total })}</span>
    </div>
  );
}

/** The pending shards, those being moved first. */
export function PendingMoves({
  overview,
  limit,
  canCancel = false,
}: {
  overview: Overview;
  limit: number;
  canCancel?: boolean;
}): VNode {
  const rows = pending.value.map((shard) => ({ shard, move: overview.moves.find((one) => one.shard === shard.id) }));
  return (
    <ul class="ops-moves">
      {rows
        .toSorted((a, b) => Number(!a.move) - Number(!b.move))
        .slice(0, limit)
        .map(({ shard, move }) => (
          <li key={shard.id}>
            <strong>{shardName(shard.id)}</strong>
            <span>{routeOf(move ?? nextMove(shard))}</span>
            <span class="ops-steps" aria-hidden="true">
              {MOVE_STEPS.map((step, index) => (
                <i key={step} class={move && index <= MOVE_STEPS.indexOf(move.step) ? 'done' : ''} />
              ))}
            </span>
            <span class="hint">{stateOf(shard, move, overview)}</span>
            {canCancel && (
              <OperationButton look="ghost small" operation={{ kind: 'cancel', shard: shard.id }}>
                {t('ui.cancel')}
              </OperationButton>
            )}
          </li>
        ))}
      {rows.length > limit && <li class="hint">{t('cluster.progress.more', { n: rows.length - limit })}</li>}
    </ul>
  );
}

/** Shown above every tab while shards are moving. */
export function ProgressStrip({ overview }: { overview: Overview }): VNode | null {
  const [first] = overview.moves.length === 0 ? overview.waits : [];
  if (pending.value.length === 0) return null;
  return (
    <div class="ops-strip" data-testid="progress">
      <strong>
        {!overview.paused && <span class="spinner" aria-hidden="true" />}
        {t(overview.paused ? 'cluster.paused' : 'cluster.progress')}
      </strong>
      <ProgressBar />
      {first && (
        <span class="small">
          {shardName(first.shard)}: {waitReason(first.why)}
        </span>
      )}
      <a class="link" href="/cluster?tab=moves">
        {t('cluster.progress.details')}
      </a>
      <OperationButton look="outline small" operation={{ kind: 'cancel' }}>
        {t('cluster.action.cancel')}
      </OperationButton>
    </div>
  );
}

export function MovesTab({ overview }: { overview: Overview }): VNode {
  return (
    <>
      <Section title={t('cluster.moves.pending')}>
        {pending.value.length === 0 ? (
          <p class="empty">{t('cluster.moves.settled')}</p>
        ) : (
          <PendingMoves overview={overview} limit={Infinity} canCancel />
        )}
      </Section>
      {overview.overrides.length > 0 && (
        <Section title={t('cluster.overrides')} hint={t('cluster.overrides.hint')}>
          <Table
            label={t('cluster.overrides')}
            heads={[t('cluster.col.shard'), t('cluster.col.rule'), t('cluster.col.who'), t('cluster.col.expires'), '']}
          >
            {overview.overrides.map(({ shard, node, constraint, owner, until_ms }) => (
              <tr key={`${shard}/${node}/${constraint}`}>
                <th scope="row">
                  <ShardLink id={shard} />
                </th>
                <td>{t(`cluster.override.${constraint}`, { id: node })}</td>
                <td>{owner}</td>
                <td>{formatDate(until_ms)}</td>
                <td class="num">
                  <OperationButton look="ghost small" operation={{ kind: 'clear_override', shard, node }}>
                    {t('cluster.action.clear_override')}
                  </OperationButton>
                </td>
              </tr>
            ))}
          </Table>
        </Section>
      )}
      <Section title={t('cluster.moves.finished')}>
        {overview.history.length === 0 ? (
          <p class="empty">{t('cluster.moves.none')}</p>
        ) : (
          <Table
            label={t('cluster.moves.finished')}
            heads={[
              t('cluster.col.shard'),
              t('cluster.col.move'),
              t('cluster.col.reason'),
              t('cluster.col.time'),
              `#${t('cluster.col.duration')}`,
            ]}
          >
            {overview.history.toReversed().map((move) => (
              <tr key={move.id}>
                <th scope="row">
                  <ShardLink id={move.shard} />
                </th>
                <td>
                  {routeOf(move)} {move.back && <span class="badge warn">{t('cluster.moves.rolledBack')}</span>}
                </td>
                <td>
                  <NodeText text={move.reason} />
                </td>
                <td>{formatDate(move.began_ms)}</td>
                <td class="num">{seconds((move.ended_ms ?? move.began_ms) - move.began_ms)} s</td>
              </tr>
            ))}
          </Table>
        )}
      </Section>
    </>
  );
}
