/** The placement map: a row for each shard node, a column for each shard, and the stateless nodes below. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { isReplicaUp, type NodeView, type Overview, replicaState, shardHealth } from '../../core/cluster';
import { t } from '../../i18n';
import { nodes, openDialog, traffic } from '../../state/cluster';
import { formatNumber, nodeName, Section, shardName, StatusBadge, StatusDot } from './parts';

/** The most shard numbers that fit above the columns. */
const LABELS_MAX = 33;
const LEGEND = ['leader', 'follower', 'incoming', 'planned', 'outgoing', 'offline'] as const;

const pointedShard = signal<number | undefined>(undefined);

function NodeButton({ node }: { node: NodeView }): VNode {
  return (
    <button type="button" class="ops-node" onClick={() => openDialog('node', node.id)}>
      <StatusDot status={node.status} />
      <strong>{nodeName(node.id)}</strong>
      {node.status === 'up' ? (
        <span class="faint truncate">
          {node.isStateless ? `${node.roles.join(' + ')} · ${node.region}` : `${node.region} · ${node.zone}`}
        </span>
      ) : (
        <StatusBadge status={node.status} />
      )}
    </button>
  );
}

function NodeRow({ node, overview }: { node: NodeView; overview: Overview }): VNode {
  const cells = overview.shards.flatMap((shard) => {
    const state = replicaState(
      shard,
      node.id,
      overview.moves.find((move) => move.shard === shard.id),
    );
    const look = isReplicaUp(shard, node) || state === 'planned' ? state : 'offline';
    return state ? [<i key={shard.id} class={`ops-cell ${look}`} style={{ gridColumn: String(shard.id + 1) }} />] : [];
  });
  return (
    <li
      class="ops-map-row"
      data-node={node.id}
      data-alive={node.alive}
      data-status={node.status}
      data-replicas={node.replicas}
    >
      <NodeButton node={node} />
      <span class="ops-track" aria-hidden="true">
        {cells}
      </span>
      <span class="num">
        <span class="quiet">{t('cluster.replicas')} </span>
        {node.replicas}
      </span>
      <span class="num">
        <span class="quiet">{t('cluster.leaders')} </span>
        {node.leaders}
      </span>
    </li>
  );
}

/** Shard numbers, and under each a bar for its bid rate, colored if the shard is not healthy. */
function ShardHeader({ overview }: { overview: Overview }): VNode {
  const count = overview.shards.length;
  const every = count <= LABELS_MAX ? 1 : 2 ** Math.ceil(Math.log2((2 * count) / LABELS_MAX));
  const busiest = Math.max(1, ...[...traffic.value.values()].map((shard) => shard.bids_per_s));
  return (
    <div class="ops-map-row ops-map-head" aria-hidden="true">
      <span class="ops-map-corner">
        <span>{t('cluster.bidRate')}</span>
        <span>{t('cluster.col.shard')}</span>
      </span>
      <span class="ops-track">
        {overview.shards.map((shard) => (
          <span
            key={shard.id}
            class={`ops-column ${shardHealth(shard)}`}
            data-shard={shard.id}
            data-leader={shard.leader ?? ''}
          >
            <i style={{ height: `${((traffic.value.get(shard.id)?.bids_per_s ?? 0) / busiest) * 100}%` }} />
            {shard.id % every === 0 && <b>{shard.id}</b>}
          </span>
        ))}
      </span>
      <span class="num">{t('cluster.replicas')}</span>
      <span class="num">{t('cluster.leaders')}</span>
    </div>
  );
}

function ShardCursor({ overview }: { overview: Overview }): VNode | null {
  const shard = overview.shards.find(({ id }) => id === pointedShard.value);
  if (!shard) return null;
  const count = overview.shards.length;
  return (
    <div class="ops-cursor" style={{ left: `${(shard.id / count) * 100}%`, width: `${100 / count}%` }}>
      <div class={`ops-tip ${shard.id > count / 2 ? 'before' : ''}`}>
        <p>
          <strong>{shardName(shard.id)}</strong> <StatusBadge status={shardHealth(shard)} />
        </p>
        <dl class="facts">
          <dt>{t('cluster.leader')}</dt>
          <dd>{nodeName(shard.leader)}</dd>
          <dt>{t('cluster.replicas')}</dt>
          <dd>{shard.replicas.join(', ')}</dd>
          <dt>{t('cluster.bidRate')}</dt>
          <dd>{formatNumber(traffic.value.get(shard.id)?.bids_per_s ?? 0)}</dd>
        </dl>
      </div>
    </div>
  );
}

export function PlacementMap({ overview }: { overview: Overview }): VNode {
  const count = overview.shards.length;
  const byLocation = nodes.value
    .filter((node) => node.status !== 'removed')
    .toSorted((a, b) => a.region.localeCompare(b.region) || a.zone.localeCompare(b.zone) || a.id - b.id);
  const [rows, stateless] = [
    byLocation.filter((node) => !node.isStateless),
    byLocation.filter((node) => node.isStateless),
  ];
  const shardAt = (event: MouseEvent & { currentTarget: Element }): number => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    return Math.max(0, Math.min(count - 1, Math.floor(((event.clientX - left) / width) * count)));
  };
  const legend = (
    <ul class="ops-legend">
      {LEGEND.map((state) => (
        <li key={state}>
          <i class={`ops-cell ${state}`} />
          {t(`cluster.replica.${state}`)}
        </li>
      ))}
    </ul>
  );
  return (
    <Section title={t('cluster.map')} hint={t('cluster.map.hint')} tools={legend}>
      <div class="ops-map-scroll">
        <div
          class={`ops-map ${count > LABELS_MAX ? 'narrow-cells' : ''} ${rows.length > 8 ? 'short-rows' : ''}`}
          style={{ '--shards': String(count) }}
          data-testid="map"
        >
          <ShardHeader overview={overview} />
          <ul>
            {rows.map((node) => (
              <NodeRow key={node.id} node={node} overview={overview} />
            ))}
          </ul>
          {/* A pointer shortcut. The Shards tab offers the same with a keyboard. */}
          <div
            class="ops-map-pointer"
            aria-hidden="true"
            onClick={(event) => openDialog('shard', shardAt(event))}
            onPointerMove={(event) => (pointedShard.value = shardAt(event))}
            onPointerLeave={() => (pointedShard.value = undefined)}
          >
            <ShardCursor overview={overview} />
          </div>
        </div>
      </div>
      {stateless.length > 0 && (
        <div class="ops-stateless">
          <h3 class="ops-label">{t('cluster.stateless')}</h3>
          <ul>
            {stateless.map((node) => (
              <li key={node.id} data-node={node.id} data-alive={node.alive}>
                <NodeButton node={node} />
              </li>
            ))}
          </ul>
        </div>
      )}
    </Section>
  );
}
