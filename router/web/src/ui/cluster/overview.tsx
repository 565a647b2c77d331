/** The console's first tab: health at a glance, traffic, placement, and the busiest shards and streams. */
import type { VNode } from 'preact';
import { type Overview, shardHealth } from '../../core/cluster';
import { t, tn } from '../../i18n';
import { activity, nodes, pending, versions } from '../../state/cluster';
import { Charts } from './charts';
import { PlacementMap } from './map';
import { formatNumber, Meter, nodeName, Section, ShardLink, Table } from './parts';
import { Shedding } from './shedding';
import { StreamTitle } from './video';

const TOP = 5;

function Tile({
  label,
  value,
  of,
  note,
  tone = '',
}: {
  label: string;
  value: string;
  of?: number;
  note: string;
  tone?: string;
}): VNode {
  return (
    <div class="ops-tile">
      <dt class="ops-label">{label}</dt>
      <dd>
        <span class="ops-figure">
          {value}
          {of !== undefined && <small>/ {of}</small>}
        </span>
        <span class={`hint ${tone}`}>{note}</span>
      </dd>
    </div>
  );
}

function Summary({ overview }: { overview: Overview }): VNode {
  const members = nodes.value.filter((node) => node.status !== 'removed');
  const down = members.filter((node) => !node.alive).length;
  const health = overview.shards.filter(({ id }) => id !== 0).map((shard) => shardHealth(shard));
  const isMapDown = overview.shards.some((shard) => shard.id === 0 && shardHealth(shard) === 'unavailable');
  const [degraded, unavailable] = [
    health.filter((one) => one === 'degraded').length,
    health.filter((one) => one === 'unavailable').length,
  ];
  const shardNote =
    unavailable > 0
      ? t('cluster.tile.unavailable', { n: unavailable })
      : isMapDown
        ? t('cluster.tile.mapUnavailable')
        : degraded > 0
          ? t('cluster.tile.degraded', { n: degraded })
          : pending.value.length > 0
            ? t('cluster.tile.moving', { n: pending.value.length })
            : t('cluster.tile.replicated');
  const live = activity.value?.shards.reduce((sum, shard) => sum + shard.auctions_live, 0);
  const builds = new Set(versions.value?.nodes.map((node) => node.build).filter(Boolean));
  return (
    <dl class="panel ops-tiles" data-testid="summary">
      <Tile
        label={t('cluster.tile.nodes')}
        value={String(members.length - down)}
        of={members.length}
        tone={down > 0 ? 'bad' : ''}
        note={
          down > 0 ? t('cluster.tile.down', { n: down }) : [...new Set(members.map((node) => node.region))].join(', ')
        }
      />
      <Tile
        label={t('cluster.tile.shards')}
        value={String(health.length - unavailable)}
        of={health.length}
        note={shardNote}
        tone={unavailable > 0 || isMapDown ? 'bad' : degraded > 0 ? 'warn' : ''}
      />
      <Tile
        label={t('cluster.liveAuctions')}
        value={live === undefined ? '–' : formatNumber(live)}
        note={tn('cluster.tile.streams', activity.value?.streams.length ?? 0)}
      />
      <Tile
        label={t('cluster.tile.version')}
        value={String(versions.value?.cluster_version ?? '–')}
        note={builds.size > 0 ? t('cluster.tile.release', { builds: [...builds].join(', ') }) : ''}
        tone={builds.size > 1 ? 'warn' : ''}
      />
    </dl>
  );
}

function HotShards({ overview }: { overview: Overview }): VNode {
  const hottest = activity.value?.shards.slice(0, TOP) ?? [];
  const busiest = Math.max(1, hottest[0]?.bids_per_s ?? 0);
  return (
    <Section title={t('cluster.hot')} hint={t('cluster.hot.hint')}>
      {hottest.length === 0 ? (
        <p class="empty">{t('cluster.hot.none')}</p>
      ) : (
        <Table
          label={t('cluster.hot')}
          heads={[
            t('cluster.col.shard'),
            t('cluster.leader'),
            t('cluster.bidRate'),
            `#${t('cluster.col.live')}`,
            `#${t('cluster.col.stall')}`,
          ]}
        >
          {hottest.map((shard) => (
            <tr key={shard.id} data-hot-shard={shard.id} data-rate={shard.bids_per_s}>
              <th scope="row">
                <ShardLink id={shard.id} />
              </th>
              <td>{nodeName(overview.shards.find(({ id }) => id === shard.id)?.leader ?? null)}</td>
              <td>
                <span class="ops-rate">
                  <Meter share={shard.bids_per_s / busiest} />
                  {formatNumber(shard.bids_per_s)}
                </span>
              </td>
              <td class="num">{formatNumber(shard.auctions_live)}</td>
              <td class="num">{formatNumber(shard.stall_ms)} ms</td>
            </tr>
          ))}
        </Table>
      )}
    </Section>
  );
}

function TopStreams(): VNode {
  const streams = activity.value?.streams.slice(0, TOP) ?? [];
  return (
    <Section title={t('cluster.topStreams')} hint={t('cluster.topStreams.hint')}>
      {streams.length === 0 ? (
        <p class="empty">{t('cluster.video.none')}</p>
      ) : (
        <Table
          label={t('cluster.topStreams')}
          heads={[
            t('cluster.col.stream'),
            t('cluster.video.origin'),
            `#${t('cluster.tab.nodes')}`,
            `#${t('cluster.col.viewers')}`,
          ]}
        >
          {streams.map((stream) => (
            <tr key={stream.id}>
              <th scope="row">
                <a class="link ops-stream-link truncate" href={`/cluster?tab=video&stream=${stream.id}`}>
                  <StreamTitle id={stream.id} />
                </a>
              </th>
              <td>{nodeName(stream.nodes.find((relay) => relay.origin)?.id ?? null)}</td>
              <td class="num">{stream.nodes.length}</td>
              <td class="num">{formatNumber(stream.viewers)}</td>
            </tr>
          ))}
        </Table>
      )}
    </Section>
  );
}

export function OverviewTab({ overview }: { overview: Overview }): VNode {
  return (
    <>
      <Summary overview={overview} />
      <Shedding />
      <PlacementMap overview={overview} />
      <Charts />
      <div class="ops-pair">
        <HotShards overview={overview} />
        <TopStreams />
      </div>
    </>
  );
}
