/** The list of shards, and one shard's panel, from which its leadership and replicas are moved. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isReplicaUp, type Overview, replicaState, type Shard, shardHealth } from '../../core/cluster';
import { t } from '../../i18n';
import { getStatus, type ShardStatus } from '../../net/admin';
import { canChange, closeDialog, nodes, openOperation, pending, traffic } from '../../state/cluster';
import { Sheet } from '../kit/dialog';
import {
  formatNumber,
  nodeName,
  OperationButton,
  Section,
  ShardLink,
  shardName,
  StatusBadge,
  StatusDot,
  Table,
} from './parts';
import { waitReason } from './progress';

const FILTERS = ['all', 'active', 'moving', 'unhealthy'] as const;

export function ShardsTab({ overview }: { overview: Overview }): VNode {
  const [filter, setFilter] = useState<(typeof FILTERS)[number]>('all');
  const lists = {
    all: overview.shards,
    active: [...traffic.value.keys()].flatMap((id) => overview.shards.filter((shard) => shard.id === id)),
    moving: pending.value,
    unhealthy: overview.shards.filter((shard) => shardHealth(shard) !== 'healthy'),
  };
  const filters = (
    <div class="chips" role="group" aria-label={t('cluster.filter')}>
      {FILTERS.map((one) => (
        <button key={one} type="button" class="chip" aria-pressed={one === filter} onClick={() => setFilter(one)}>
          {t(`cluster.filter.${one}`)} {lists[one].length}
        </button>
      ))}
    </div>
  );
  const homeHead = overview.region_policy ? [t('cluster.homeRegion')] : [];
  const heads = [
    t('cluster.col.shard'),
    t('cluster.col.status'),
    ...homeHead,
    t('cluster.leader'),
    t('cluster.replicas'),
    `#${t('cluster.liveAuctions')}`,
    `#${t('cluster.bidRate')}`,
    `#${t('cluster.col.stall')}`,
  ];
  return (
    <Section title={t('cluster.tab.shards')} hint={t('cluster.shards.hint')} tools={filters}>
      <Table label={t('cluster.tab.shards')} heads={heads}>
        {lists[filter].map((shard) => (
          <tr key={shard.id} data-shard={shard.id} data-leader={shard.leader ?? ''}>
            <th scope="row">
              <ShardLink id={shard.id} />
            </th>
            <td>
              <StatusBadge status={shardHealth(shard)} />
            </td>
            {overview.region_policy && <td>{shard.home_region ?? '–'}</td>}
            <td>{nodeName(shard.leader)}</td>
            <td>
              {shard.replicas.join(', ')}
              {shard.goal && <span class="faint"> → {shard.goal.join(', ')}</span>}
            </td>
            <td class="num">{formatNumber(traffic.value.get(shard.id)?.auctions_live ?? 0)}</td>
            <td class="num">{formatNumber(traffic.value.get(shard.id)?.bids_per_s ?? 0)}</td>
            <td class="num">{formatNumber(traffic.value.get(shard.id)?.stall_ms ?? 0)} ms</td>
          </tr>
        ))}
      </Table>
      {lists[filter].length === 0 && <p class="empty">{t('cluster.shards.none')}</p>}
    </Section>
  );
}

function Replicas({ shard, overview }: { shard: Shard; overview: Overview }): VNode {
  const move = overview.moves.find((one) => one.shard === shard.id);
  return (
    <ul class="ops-actions">
      {nodes.value.flatMap((node) => {
        const state = replicaState(shard, node.id, move);
        return state === undefined
          ? []
          : [
              <li key={node.id} data-replica={node.id}>
                <p>
                  <StatusDot status={node.status} /> <strong>{nodeName(node.id)}</strong>{' '}
                  <span class="hint">
                    {node.region} · {node.zone}
                  </span>
                </p>
                {state === 'follower' && isReplicaUp(shard, node) && canChange.value ? (
                  <OperationButton operation={{ kind: 'transfer', shard: shard.id, to: node.id }}>
                    {t('cluster.action.transfer')}
                  </OperationButton>
                ) : (
                  <span class={`badge ${state === 'leader' ? 'accent' : ''}`}>
                    {t(`cluster.replica.${isReplicaUp(shard, node) ? state : 'offline'}`)}
                  </span>
                )}
              </li>,
            ];
      })}
    </ul>
  );
}

function MoveForm({ shard }: { shard: Shard }): VNode {
  const targets = nodes.value.filter(
    (node) => !node.isStateless && node.status === 'up' && !shard.replicas.includes(node.id),
  );
  if (targets.length === 0) return <p class="hint">{t('cluster.move.noTarget')}</p>;
  const submit = (event: Event & { currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    openOperation({ kind: 'move', shard: shard.id, from: Number(form.get('from')), to: Number(form.get('to')) });
  };
  return (
    <form data-transient class="stack" onSubmit={submit}>
      <div class="field-pair">
        <label class="field">
          {t('cluster.col.from')}
          <select name="from">
            {shard.replicas.map((id) => (
              <option key={id} value={id}>
                {nodeName(id)}
              </option>
            ))}
          </select>
        </label>
        <label class="field">
          {t('cluster.col.to')}
          <select name="to">
            {targets.map((node) => (
              <option key={node.id} value={node.id}>
                {nodeName(node.id)} · {node.zone}
              </option>
            ))}
          </select>
        </label>
      </div>
      <button type="submit" class="button soft" data-action="move">
        {t('cluster.move.review')}
      </button>
    </form>
  );
}

export function ShardPanel({ id, overview }: { id: number; overview: Overview }): VNode | null {
  const shard = overview.shards.find((one) => one.id === id);
  const [raft, setRaft] = useState<ShardStatus | undefined>(undefined);
  useEffect(
    () =>
      void getStatus().then(
        (status) => setRaft(status.shards.find((one) => one.id === id)),
        () => undefined,
      ),
    [id, shard?.leader],
  );
  if (!shard) return null;
  const [load, wait] = [traffic.value.get(id), overview.waits.find((one) => one.shard === id)];
  return (
    <Sheet title={shardName(id)} onClose={closeDialog} class="ops" testId="shard-panel">
      {id === 0 && <p class="hint">{t('cluster.metaShard.hint')}</p>}
      <dl class="facts ops-facts">
        <dt>{t('cluster.col.status')}</dt>
        <dd>
          <StatusBadge status={shardHealth(shard)} />
        </dd>
        {shard.home_region && (
          <>
            <dt>{t('cluster.homeRegion')}</dt>
            <dd>{shard.home_region}</dd>
          </>
        )}
        <dt>{t('cluster.liveAuctions')}</dt>
        <dd>{formatNumber(load?.auctions_live ?? 0)}</dd>
        <dt>{t('cluster.bidRate')}</dt>
        <dd>{formatNumber(load?.bids_per_s ?? 0)}</dd>
        <dt>{t('cluster.col.stall')}</dt>
        <dd>{formatNumber(load?.stall_ms ?? 0)} ms</dd>
        <dt>{t('cluster.term')}</dt>
        <dd>{raft?.term ?? '–'}</dd>
        <dt>{t('cluster.applied')}</dt>
        <dd>{raft?.applied ?? '–'}</dd>
      </dl>
      {wait && <p class="banner">{waitReason(wait.why)}</p>}
      <h3>{t('cluster.replicas')}</h3>
      <Replicas shard={shard} overview={overview} />
      {canChange.value && id !== 0 && (
        <>
          <h3>{t('cluster.move.title')}</h3>
          <MoveForm shard={shard} />
        </>
      )}
    </Sheet>
  );
}
