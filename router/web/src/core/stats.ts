/** Reads WebRTC statistics, whose fields differ between browsers. */

export interface StatsRow {
  type: string;
  bytesReceived?: number;
}

/**
 * Bytes received on a peer connection, RTCP included, so the count also grows on a connection that only sends media.
 *
 * Firefox before 154 counts them only per candidate pair. Only the selected pair carries traffic, and the sum over all pairs
 * keeps growing when another one is selected.
 */
export function bytesIn(report: { values(): Iterable<StatsRow> }): number {
  const rows = [...report.values()];
  const total = (type: string): number =>
    rows.reduce((sum, row) => sum + (row.type === type ? (row.bytesReceived ?? 0) : 0), 0);
  return total('transport') || total('candidate-pair');
}
