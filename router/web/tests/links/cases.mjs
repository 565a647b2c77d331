// The benchmark's cases. Each impairs the link of one `side`, and `recovers` also times the return of the top layer.
// `clean` replaces parts of `CLEAN` before and after the impairment.
//
// In the trunk cases, the viewer's namespace also has an edge and SFU of a second region. The link then carries the
// trunk and the gRPC calls of the viewer's bids. LiveKit has no such case.

export const CLEAN = { kbps: 8_000, rtt_ms: 50, loss: 0 };
const OUTAGE = { shape: { loss: 1 }, outageSeconds: 5, recovers: true };
const TRUNK = { source: 'browser', side: 'region', clean: { rtt_ms: 150 } };

export const CASES = {
  single_2m: { source: 'encoder', side: 'viewer', shape: { kbps: 2_000 }, recovers: true },
  single_400k: { source: 'encoder', side: 'viewer', shape: { kbps: 400 }, recovers: true },
  single_loss: { source: 'encoder', side: 'viewer', shape: { loss: 0.02 } },
  layers_400k: { source: 'browser', side: 'viewer', shape: { kbps: 400 }, recovers: true },
  layers_loss: { source: 'browser', side: 'viewer', shape: { loss: 0.1 } },
  layers_delay: { source: 'browser', side: 'viewer', shape: { rtt_ms: 150 } },
  layers_outage: { source: 'browser', side: 'viewer', ...OUTAGE },
  seller_distant: { source: 'browser', side: 'seller', shape: { rtt_ms: 250, loss: 0.05 } },
  seller_loss: { source: 'browser', side: 'seller', shape: { loss: 0.1 } },
  seller_400k: { source: 'browser', side: 'seller', shape: { kbps: 400 }, recovers: true },
  seller_outage: { source: 'browser', side: 'seller', ...OUTAGE },
  trunk_narrow: { ...TRUNK, shape: { kbps: 1_200 }, recovers: true },
  trunk_loss: { ...TRUNK, clean: { rtt_ms: 80 }, shape: { loss: 0.01 } },
  trunk_outage: { ...TRUNK, ...OUTAGE },
};
