/** A stream's cascade: the origin SFU and the relays that forward it, drawn as a tree. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type RelayTree, relayTrees, type Stream } from '../../core/cluster';
import { locale, t } from '../../i18n';
import { call } from '../../net/api';
import { activity, nodes, openDialog } from '../../state/cluster';
import { query } from '../../state/navigation';
import { Camera, Eye } from '../icons';
import { EmptyState } from '../kit/states';
import { formatNumber, nodeName, Section } from './parts';

/** Packet loss on a trunk from which a relay is highlighted. */
const LOSS_WARNING = 0.01;

interface Source {
  title: string;
  path: string;
}
const sources = new Map<string, Promise<Source | undefined>>();

/** A stream belongs to an auction or to a show, and its id does not say which. */
async function findSource(id: string): Promise<Source | undefined> {
  const read = async (kind: string, path: string): Promise<Source> => {
    const body: { title: string } = await (await call(`/api/v1/${kind}/${id}`, { once: true })).json();
    return { title: body.title, path: `/${path}/${id}` };
  };
  return read('shows', 's')
    .catch(() => read('auctions', 'a'))
    .catch(() => undefined);
}

function useSource(id: string): Source | undefined {
  const [source, setSource] = useState<Source | undefined>(undefined);
  useEffect(() => {
    if (!sources.has(id)) sources.set(id, findSource(id));
    void sources.get(id)?.then(setSource);
  }, [id]);
  return source;
}

export const StreamTitle = ({ id }: { id: string }): VNode => <>{useSource(id)?.title ?? id}</>;

const regionOf = (id: number | null): string | undefined => nodes.value.find((node) => node.id === id)?.region;

function Branch({ tree: { relay, children }, isRoot = false }: { tree: RelayTree; isRoot?: boolean }): VNode {
  const loss = relay.lost / Math.max(1, relay.packets + relay.lost);
  const crossesRegions = !isRoot && regionOf(relay.id) !== regionOf(relay.parent);
  return (
    <li class={crossesRegions ? 'cross-region' : ''} data-relay={relay.id} data-parent={relay.parent ?? ''}>
      <button
        type="button"
        class={`ops-relay ${relay.origin ? 'origin' : ''}`}
        onClick={() => openDialog('node', relay.id)}
      >
        <span>
          <strong>{nodeName(relay.id)}</strong>
          <span class="faint truncate">{regionOf(relay.id)}</span>
        </span>
        <span>
          <span class="ops-viewers">
            <Eye />
            {formatNumber(relay.viewers)}
            <span class="quiet">{t('cluster.col.viewers')}</span>
          </span>
          {relay.origin ? (
            <span class="badge live">{t('cluster.video.origin')}</span>
          ) : isRoot ? (
            <span class="badge warn">{t('cluster.video.orphan')}</span>
          ) : relay.withheld_layers ? (
            <span class="badge warn">{t('cluster.video.congested')}</span>
          ) : (
            <span class={loss >= LOSS_WARNING ? 'badge warn' : 'hint'}>
              {t('cluster.video.loss', {
                share: loss.toLocaleString(locale.value, { style: 'percent', maximumFractionDigits: 1 }),
              })}
            </span>
          )}
        </span>
      </button>
      {children.length > 0 && (
        <ul>
          {children.map((child) => (
            <Branch key={child.relay.id} tree={child} />
          ))}
        </ul>
      )}
    </li>
  );
}

function Cascade({ stream }: { stream: Stream }): VNode {
  const source = useSource(stream.id);
  const link = source && (
    <a class="button soft small" href={source.path} target="_blank" rel="noreferrer">
      {t('cluster.video.watch')}
    </a>
  );
  return (
    <Section
      title={source?.title ?? stream.id}
      hint={t('cluster.video.summary', { viewers: formatNumber(stream.viewers), nodes: stream.nodes.length })}
      tools={link}
    >
      <div class="ops-tree" data-testid="cascade">
        <ul>
          {relayTrees(stream.nodes).map((tree) => (
            <Branch key={tree.relay.id} tree={tree} isRoot />
          ))}
        </ul>
      </div>
      <ul class="ops-legend">
        <li>
          <span class="ops-stroke tone-line" />
          {t('cluster.video.sameRegion')}
        </li>
        <li>
          <span class="ops-stroke tone-brand dashed" />
          {t('cluster.video.crossRegion')}
        </li>
      </ul>
    </Section>
  );
}

export function VideoTab(): VNode {
  const streams = activity.value?.streams ?? [];
  // Without a choice, stay on the first stream that was shown, even when another overtakes it.
  const [first, setFirst] = useState<string | undefined>(undefined);
  const wanted = new URLSearchParams(query.value).get('stream') ?? first;
  const shown = streams.find((stream) => stream.id === wanted) ?? streams[0];
  useEffect(() => setFirst(shown?.id), [shown?.id]);
  if (!shown)
    return <EmptyState icon={<Camera />} title={t('cluster.video.none')} text={t('cluster.video.noneHint')} />;
  return (
    <div class="ops-video">
      <nav class="panel ops-streams" aria-label={t('cluster.topStreams')}>
        {streams.map((stream) => (
          <a
            key={stream.id}
            href={`/cluster?tab=video&stream=${stream.id}`}
            aria-current={stream === shown ? 'true' : undefined}
            data-stream={stream.id}
          >
            <span class="truncate">
              <StreamTitle id={stream.id} />
            </span>
            <span class="ops-viewers">
              <Eye />
              {formatNumber(stream.viewers)}
            </span>
          </a>
        ))}
      </nav>
      <Cascade key={shown.id} stream={shown} />
    </div>
  );
}
