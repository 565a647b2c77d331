#!/bin/sh
# Derives a node's identity and addresses from its pod.
#
#   pod.sh certificates   issues this pod's certificate, and renews it daily
#   pod.sh operator NAME  in the sidecar: prints a tar archive with an operator certificate that is valid for a day
#   pod.sh ARGS...        runs `rushroom ARGS...` with this pod's settings, such as `node` or `doctor`
set -eu

if [ "$1" = operator ]; then
  dir=$(mktemp -d)
  trap 'rm -r "$dir"' EXIT
  rushroom node cert --ca /run/rushroom/ca --operator "${2:?pass your name}" --days 1 --out "$dir/operator" >/dev/null
  tar -C "$dir" -cf - operator
  exit
fi

if [ "$ROLE" = shard ]; then
  ordinal=${POD_NAME##*-}
  id=$(sed -n "s/^$ordinal //p" /etc/rushroom/node-ids)
  : "${id:=$((ordinal + 1))}"
  stateless=
else
  # A pod's UID is random. The offset keeps stateless ids apart from those of shard nodes.
  id=$((0x${POD_UID%%-*} + 1000000))
  stateless=--stateless
fi

if [ "$1" = certificates ]; then
  trap 'exit 0' TERM
  while true; do
    rushroom node cert --ca /run/rushroom/ca --node "$id" $stateless --out /run/rushroom/tls
    touch /run/rushroom/tls/ready
    sleep 86400 &
    wait
  done
fi

case $POD_IP in
  *:*) address="[$POD_IP]" any='[::]' ;;
  *) address=$POD_IP any=0.0.0.0 ;;
esac
export RUSHROOM_NODE_ID="$id" RUSHROOM_NODE_ROLES="$ROLE"
export RUSHROOM_TLS_CERT="/run/rushroom/tls/node-$id.crt" RUSHROOM_TLS_KEY="/run/rushroom/tls/node-$id.key"
# `kubectl port-forward` connects to the pod's loopback address. An SFU shares the interfaces of its machine.
[ "$ROLE" != sfu ] || any=$address
export RUSHROOM_HTTP_LISTEN="$any:8080" RUSHROOM_GRPC_LISTEN="$any:8081" RUSHROOM_HTTP_METRICS_LISTEN="$any:8082"
export RUSHROOM_GRPC_ADVERTISE="$address:8081"

if [ "$ROLE" = shard ]; then
  export RUSHROOM_NODE_ZONE="z$((ordinal + 1))" RUSHROOM_GRPC_ADVERTISE="$POD_NAME.$SHARD_DOMAIN:8081"
fi
if [ "$ROLE" = shard ] && [ "$id" -le "$INITIAL_MEMBER_COUNT" ]; then
  export RUSHROOM_CLUSTER_INITIAL_MEMBERS="$INITIAL_MEMBERS"
else
  export RUSHROOM_CLUSTER_JOIN="$SEEDS"
fi

if [ "$ROLE" = sfu ]; then
  export RUSHROOM_MEDIA_IP="$POD_IP"
  if [ -n "${ANNOUNCE_COMMAND:-}" ]; then
    RUSHROOM_MEDIA_ANNOUNCE=$(sh -ec "$ANNOUNCE_COMMAND")
    export RUSHROOM_MEDIA_ANNOUNCE
  fi
fi

exec rushroom "$@" --config /etc/rushroom/rushroom.toml
