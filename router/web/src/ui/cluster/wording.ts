/**
 * Translates the English text that nodes report: changes of the cluster map, reasons for moves, and warnings. The audit
 * log stores this text and scripts match it, so it has no codes. Unknown text is shown as it is.
 */
import { type Key, t } from '../../i18n';

/** A pattern's named groups fill the blanks of its string. */
const PHRASES: [RegExp, Key][] = [
  [/^node (?<id>\d+) joins$/, 'cluster.text.joined'],
  [/^node (?<id>\d+) (?:rejoins with an empty data directory|lost its data)$/, 'cluster.text.rejoined'],
  [/^node (?<id>\d+) is at (?<address>\S+) now$/, 'cluster.text.address'],
  [/^node (?<id>\d+) (?:drains|is draining)$/, 'cluster.text.drained'],
  [/^node (?<id>\d+) takes shards again$/, 'cluster.text.resumed'],
  [/^node (?<id>\d+) has weight (?<weight>\d+)$/, 'cluster.text.weight'],
  [/^node (?<id>\d+) is decommissioned$/, 'cluster.text.decommissioned'],
  [/^node (?<id>\d+) is decommissioning$/, 'cluster.text.decommissioning'],
  [/^node (?<id>\d+) has handed its data over$/, 'cluster.text.handedOver'],
  [/^node (?<id>\d+) is lost$/, 'cluster.text.lost'],
  [/^node (?<id>\d+) stopped waiting for node (?<missing>\d+)$/, 'cluster.text.stoppedWaiting'],
  [/^node (?<id>\d+) is restarted$/, 'cluster.text.restarted'],
  [/^stop node (?<id>\d+)$/, 'cluster.text.killed'],
  [/^shard (?<shard>\d+): pin (?<id>\d+) for /, 'cluster.text.pinned'],
  [/^shard (?<shard>\d+): exclude (?<id>\d+) for /, 'cluster.text.excluded'],
  [/^shard (?<shard>\d+): prefer-leader (?<id>\d+) for /, 'cluster.text.preferred'],
  [/^shard (?<shard>\d+): no override for node (?<id>\d+)$/, 'cluster.text.overrideCleared'],
  [/^shard (?<shard>\d+): from node (?<from>\d+) to node (?<to>\d+) for /, 'cluster.text.moved'],
  [/^shard (?<shard>\d+): cancel$/, 'cluster.text.moveCanceled'],
  [/^shard (?<shard>\d+): leadership away from node (?<id>\d+)$/, 'cluster.text.transferred'],
  [/^shard (?<shard>\d+): closed for recovery from .+ on node (?<id>\d+)$/, 'cluster.text.recovering'],
  [/^shard (?<shard>\d+): recovery finished$/, 'cluster.text.recovered'],
  [/^(?:pin|exclude|prefer-leader) by /, 'cluster.text.override'],
  [/^its replica is corrupt$/, 'cluster.text.corrupt'],
  [/^region policy: (?<policy>.+)$/, 'cluster.text.policy'],
  [/^no region policy$/, 'cluster.text.noPolicy'],
  [/^rebalance$/, 'cluster.text.rebalanced'],
  [/^cancel all$/, 'cluster.text.movesCanceled'],
  [/^pause$/, 'cluster.text.paused'],
  [/^resume$/, 'cluster.text.unpaused'],
  [/^shards are copied into a backup$/, 'cluster.text.backup'],
  [/^cluster version (?<version>\d+)$/, 'cluster.text.upgraded'],

  [/^shards? (?<shards>[\d, ]+): cannot commit/, 'cluster.text.cannotCommit'],
  [/^a shard on this node has no leader/, 'cluster.text.noLeader'],
  [/^this node cannot reach the leader or a quorum/, 'cluster.text.noQuorum'],
  [/^no shard node is reachable/, 'cluster.text.noShardNode'],
  [/^this node is comparing its settings/, 'cluster.text.comparing'],
  [/^the WAL disk is nearly full/, 'cluster.text.diskLow'],
  [/^the WAL disk is full/, 'cluster.text.diskFull'],
  [/^the WAL disk is stalled|^preparing a WAL segment failed/, 'cluster.text.diskFaulty'],
  [/^the (?:monotonic|wall) clock .+: transferring leaderships away$/, 'cluster.text.clock'],
  [/^items\.store(?: is not shared|: is empty)/, 'cluster.text.unsharedStore'],
  [/^the item media store is unavailable/, 'cluster.text.storeDown'],
  [/^(?<name>.+) is unavailable: new logins fail$/, 'cluster.text.loginDown'],
  [/^payouts and refunds waiting for the payment provider: (?<n>\d+)$/, 'cluster.text.transfersWaiting'],
];

/** `undefined` if the text is not known. */
export function translateReport(text: string): string | undefined {
  for (const [pattern, key] of PHRASES) {
    const match = pattern.exec(text);
    if (match) return t(key, match.groups);
  }
  return undefined;
}
