#!/usr/bin/env bash
# Renders each item's drawing on the backdrop, as a square photo and as a portrait VP8 loop.
# Needs ffmpeg with librsvg and libvpx.
set -euo pipefail
cd "$(dirname "$0")"

render() {
  local item=$1 filter=$2
  shift 2
  ffmpeg -v error -y -i backdrop.svg -i "$item.svg" -filter_complex "overlay=format=rgb,$filter" -bitexact "$@"
}

for item in moon-jar celadon-vase lacquer-box teapot film-camera fountain-pen; do
  render "$item" 'crop=640:640:40:240,format=yuvj420p' -q:v 5 -frames:v 1 -update 1 "$item.jpg"
done

# Four seconds of a hand-held camera. The publisher cannot respond to keyframe requests, so there is one every second.
sway='loop=79:1,setpts=N/20/TB,crop=648:1152:36+30*sin(PI*t/2):100+12*sin(PI*t):exact=1,scale=360:640,format=yuv420p'
for item in moon-jar celadon-vase lacquer-box teapot film-camera fountain-pen; do
  render "$item" "$sway" -r 20 -c:v libvpx -b:v 130k -g 20 -keyint_min 20 -auto-alt-ref 0 "$item.ivf"
done
