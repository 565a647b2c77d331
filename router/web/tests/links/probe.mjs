// Instruments a viewer's page, in the same way for every server. All times are Unix milliseconds.

/** Runs in a worker: reports each frame of a track as it leaves the jitter buffer and the decoder. */
async function timeFrames({ data: frames, ports: [port] }) {
  for await (const frame of frames) {
    port.postMessage({ at: Date.now(), height: frame.displayHeight }, []);
    frame.close();
  }
}

/**
 * Records the frames of the video element that the page shows. A worker times those of WebRTC, because frame callbacks
 * are skipped while a page is busy, which would count as a freeze.
 */
function recordFrames(workerSource) {
  const { probe } = window;
  const record = (video, frame) => {
    const isHls = !video?.srcObject;
    if (!video || video.paused || isHls !== Boolean(video.closest('[data-transport=hls]'))) return;
    probe.isPaused = false;
    if (frame.at >= (probe.frames.at(-1)?.at ?? 0)) probe.frames.push({ ...frame, isHls });
  };
  let worker;
  const watchTrack = ({ track }) => {
    if (track.kind !== 'video') return;
    worker ??= new Worker(URL.createObjectURL(new Blob([workerSource])));
    const { readable } = new MediaStreamTrackProcessor({ track, maxBufferSize: 30 });
    const { port1, port2 } = new MessageChannel();
    const playsTrack = (video) => video.srcObject?.getTracks().includes(track);
    port1.addEventListener('message', ({ data }) =>
      record([...document.querySelectorAll('video')].find(playsTrack), data),
    );
    port1.start();
    worker.postMessage(readable, [readable, port2]);
  };
  window.RTCPeerConnection = class extends window.RTCPeerConnection {
    constructor(...options) {
      super(...options);
      this.addEventListener('track', watchTrack);
    }
  };
  const watched = new WeakSet();
  const watchHls = ({ target: video }) => {
    if (video.srcObject || watched.has(video)) return;
    watched.add(video);
    const onFrame = (_, { height }) => {
      video.requestVideoFrameCallback(onFrame);
      record(video, { at: Date.now(), height });
    };
    video.requestVideoFrameCallback(onFrame);
  };
  document.addEventListener('loadedmetadata', watchHls, true);
}

/** Samples the growth of the receivers' counters, over all connections, because a page may replace its connection. */
function recordStats() {
  const { probe } = window;
  const counters = {
    audio: ['totalSamplesReceived', 'concealedSamples'],
    video: ['bytesReceived', 'totalFreezesDuration', 'jitterBufferDelay', 'jitterBufferEmittedCount'],
  };
  const connections = [];
  window.RTCPeerConnection = class extends window.RTCPeerConnection {
    constructor(...options) {
      super(...options);
      connections.push({ connection: this, previous: new Map() });
    }
  };
  const sample = async (from) => {
    const growth = Object.fromEntries([...counters.audio, ...counters.video].map((key) => [key, 0]));
    for (const { connection, previous } of connections) {
      if (connection.signalingState === 'closed') continue;
      for (const row of (await connection.getStats()).values()) {
        if (row.type !== 'inbound-rtp') continue;
        for (const key of counters[row.kind])
          growth[key] += Math.max(0, (row[key] ?? 0) - (previous.get(row.id)?.[key] ?? 0));
        previous.set(row.id, row);
      }
    }
    const to = Date.now();
    const isHls = Boolean(document.querySelector('[data-transport=hls]'));
    probe.samples.push({ from, to, isPaused: probe.isPaused, isHls, ...growth });
    setTimeout(sample, 250, to);
  };
  void sample(Date.now());
}

/** Notes when the node tells the room page that it has paused the video. */
function recordPauses() {
  window.WebSocket = class extends window.WebSocket {
    constructor(...options) {
      super(...options);
      if (new URL(this.url).pathname !== '/ws') return;
      this.addEventListener('message', ({ data }) => {
        const frame = JSON.parse(data);
        if (frame.t === 'capture') window.probe.isPaused = frame.line?.paused === true;
      });
    }
  };
}

/** Runs in a worker: bids each amount that it is sent, and reports the bid when it is placed and when it is answered. */
function placeBids({ url, token, lot }) {
  const pending = new Map();
  let joined;
  const send = ({ id, amount }) => joined?.send(JSON.stringify({ t: 'bid', a: lot, id, amount }));
  const connect = () => {
    const socket = new WebSocket(url);
    socket.addEventListener('open', () => {
      socket.send(JSON.stringify({ t: 'hello', token }));
      socket.send(JSON.stringify({ t: 'join', a: lot }));
    });
    socket.addEventListener('close', () => setTimeout(connect, 250));
    socket.addEventListener('message', ({ data }) => {
      const frame = JSON.parse(data);
      if (frame.t === 'snap') {
        joined = socket;
        pending.forEach(send);
      }
      // A problem is no decision, so that bid stays unanswered.
      if (!frame.verdict || !pending.has(frame.id)) return;
      postMessage({ ...pending.get(frame.id), answeredAt: Date.now() });
      pending.delete(frame.id);
    });
  };
  connect();
  addEventListener('message', ({ data: amount }) => {
    const bid = { id: `probe-${amount}`, amount, at: Date.now() };
    pending.set(bid.id, bid);
    send(bid);
    postMessage(bid);
  });
}

/** Defines `probe.bid(amount)`. A worker times the bids, because a busy page would inflate the control. */
export async function startBidder(page, settings) {
  await page.evaluate(
    (source) => {
      const { probe } = window;
      const worker = new Worker(URL.createObjectURL(new Blob([source])));
      worker.addEventListener('message', ({ data: bid }) => {
        probe.bids = [...probe.bids.filter(({ id }) => id !== bid.id), bid];
      });
      probe.bid = (amount) => worker.postMessage(amount, []);
    },
    `(${placeBids})(${JSON.stringify(settings)})`,
  );
}

export async function installProbe(page) {
  await page.addInitScript(`
    window.probe = { frames: [], samples: [], bids: [], isPaused: false };
    (${recordFrames})(${JSON.stringify(`onmessage = ${timeFrames}`)});
    (${recordStats})();
    (${recordPauses})();`);
}

/** Returns what the page has recorded so far. As one string, it blocks the page far less than Playwright's serializer. */
export async function readProbe(page) {
  return JSON.parse(await page.evaluate(() => JSON.stringify({ ...window.probe, endedAt: Date.now() })));
}
