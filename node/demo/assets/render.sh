#!/usr/bin/env bash
# Renders each item's drawing on the backdrop, as a square photo and as a portrait VP8 loop.
# Needs ffmpeg with librsvg and libvpx, and the font DejaVu Sans Mono.
set -euo pipefail
cd "$(dirname "$0")"

render() {
  local item=$1 filter=$2
  shift 2
  ffmpeg -v error -y -i backdrop.svg -i "$item.svg" -filter_complex "overlay=format=rgb,$filter" -bitexact "$@"
}

for item in moon-jar celadon-vase lacquer-box teapot film-camera fountain-pen wristwatch record microphone; do
  render "$item" 'crop=640:640:40:240,format=yuvj420p' -q:v 5 -frames:v 1 -update 1 "$item.jpg"
done

# One minute with a clock, which src/video/clock.rs keeps on time. The camera is fixed, so that the files stay small.
# The publisher cannot respond to keyframe requests, so there is one every second.
minute='crop=648:1152:36:40,scale=360:640,format=yuv420p,loop=1199:1,setpts=N/20/TB'
plate='drawbox=x=128:y=80:w=104:h=32:color=black:t=fill'
digits="drawtext=font=DejaVu Sans Mono:fontsize=26:fontcolor=white:x=139:y=87:text='\:%{eif\:n/20\:d\:2}.%{eif\:mod(n/2,10)\:d}'"
for item in moon-jar celadon-vase lacquer-box teapot film-camera fountain-pen; do
  render "$item" "$minute,$plate,$digits" -r 20 -c:v libvpx -b:v 130k -qmin 24 -qmax 24 -static-thresh 1000 \
    -g 20 -keyint_min 20 -auto-alt-ref 0 "$item.ivf"
done
