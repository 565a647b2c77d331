# MediaMTX as the SRT listener of Rushroom's gateway (docs/operations/encoders.md). Start it with `rushroom-gateway`.
# Override a setting with an MTX_* environment variable, such as MTX_SRTADDRESS=:9000.

# The debug level logs more of each request, and `dumpPackets` writes stream keys to disk.
logLevel: info

# Rushroom authorizes every publisher and every reader. The launcher sets authHTTPAddress.
authMethod: http
authHTTPExclude: []

# Only for the gateway to read from, which sets a loopback address.
rtmp: true
srt: true
srtAddress: :8890

rtsp: false
hls: false
webrtc: false
playback: false
# The API lists each connection's query, which contains its stream key.
api: false
metrics: false
pprof: false

paths:
  # The id of a show or an auction. The key is in the query, because MediaMTX logs paths.
  "~^live/[A-Za-z0-9_-]{1,64}$":
    # An encoder that changes networks reconnects before its old connection has timed out.
    overridePublisher: true
    # Never add $MTX_PATH or $MTX_QUERY here: MediaMTX expands variables before it splits the command into arguments.
    runOnReady: ./republish
    runOnReadyRestart: true
