# MediaMTX's defaults with WebRTC as the only protocol. The HLS delay benchmark enables HLS through the environment.
logLevel: warn

rtsp: false
rtmp: false
srt: false
hls: false
hlsAddress: 127.0.0.1:8888

webrtcAddress: 127.0.0.1:8889
# The only candidate is the address in MTX_WEBRTCADDITIONALHOSTS, and no STUN server is contacted.
webrtcIPsFromInterfaces: false
webrtcICEServers2: []

paths:
  bench:
