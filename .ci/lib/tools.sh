# shellcheck shell=bash
# Installs the programs that tests need, if they are missing: from Debian, conda-forge, crates.io, npm, PyPI and the Go
# module proxy. Source it from the root of the repository.

OUT=$(realpath -m "${OUT:-out}")
mkdir -p "$OUT"
export WHIP_FFMPEG=${WHIP_FFMPEG:-$OUT/tools/ffmpeg/bin/ffmpeg}
export GOHLSLIB=${GOHLSLIB:-$OUT/tools/bin/gohlslib}
# Where `unpack` puts Debian's packages.
UNPACKED=$OUT/tools/debian
export PATH=$PATH:$UNPACKED/bin
# The scripts in .ci/services that the Rust tests of the `integration` stage start.
# shellcheck disable=SC2034
INTEGRATION_SERVICES=(otel s3 oidc redis stripe-mock portone-sdk postfix)

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi; }

# need COMMAND PACKAGE…: installs Debian packages, as root, when the command is missing. An unpacked copy does not count,
# because sudo resets PATH.
need() {
  local found
  found=$(command -v "$1") && [[ $found != */tools/debian/bin/* ]] && return 0
  shift
  as_root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -qq install -y --no-install-recommends "$@" >"$OUT/apt.log" 2>&1 ||
    { as_root apt-get -qq update >>"$OUT/apt.log" 2>&1 &&
      as_root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -qq install -y --no-install-recommends "$@" >>"$OUT/apt.log" 2>&1; } ||
    { tail -n 20 "$OUT/apt.log"; return 1; }
}

# download_packages DIR PACKAGE…: downloads Debian packages, and the dependencies that this machine lacks. The package
# lists are private, because updating the machine's needs root.
download_packages() (
  local apt=(apt-get -qq -o Dir::State::Lists="$UNPACKED/lists" -o Dir::Cache="$UNPACKED/cache" -o Debug::NoLocking=1)
  mkdir -p "$UNPACKED/lists/partial" "$UNPACKED/cache/archives/partial" "$1"
  cd "$1" && "${apt[@]}" update || return
  mapfile -t missing < <("${apt[@]}" --simulate --reinstall --no-install-recommends install "${@:2}" | awk '$1 == "Inst" { print $2 }')
  "${apt[@]}" download "${@:2}" "${missing[@]}"
)

# unpack_packages PACKAGE…: extracts Debian packages into $UNPACKED/root. It needs no root, and starts no server.
unpack_packages() (
  local work=$UNPACKED/download package
  mkdir -p "$UNPACKED"
  exec 9>"$UNPACKED/lock"
  flock 9
  rm -rf "$work"
  download_packages "$work" "$@" >"$UNPACKED/apt.log" 2>&1 ||
    { tail -n 20 "$UNPACKED/apt.log"; echo "cannot download $* from Debian: install it yourself"; return 1; }
  for package in "$work"/*.deb; do dpkg-deb --extract "$package" "$UNPACKED/root" || return; done
  rm -rf "$work"
)

# unpack COMMAND PACKAGE…: like `need`, but changes nothing outside $OUT.
unpack() {
  local root=$UNPACKED/root wrapper=$UNPACKED/$1.$BASHPID program multiarch
  command -v "$1" >/dev/null && return 0
  unpack_packages "${@:2}" || return
  program=$(PATH=$root/usr/bin:$root/bin:$root/usr/sbin:$root/sbin command -v "$1") ||
    { echo "${*:2} has no $1"; return 1; }
  multiarch=$(cc -print-multiarch)
  mkdir -p "$UNPACKED/bin"
  # The paths are relative, so that the checkout can move.
  cat >"$wrapper" <<WRAPPER
#!/bin/sh
root=\$(dirname "\$(readlink -f "\$0")")/../root
LD_LIBRARY_PATH=\$root/usr/lib/$multiarch:\$root/lib/$multiarch exec "\$root/${program#"$root"/}" "\$@"
WRAPPER
  chmod +x "$wrapper"
  mv "$wrapper" "$UNPACKED/bin/$1"
}

# pip_install DIR REQUIREMENT…: creates a virtual environment with these packages. Debian's python3 comes without pip.
pip_install() {
  local pip=(-m pip) without_pip=() wheels=$UNPACKED/root/usr/share/python-wheels
  if ! python3 -c 'import ensurepip' 2>/dev/null; then
    [ -d "$wheels" ] || unpack_packages python3-pip-whl || return
    pip=("$(echo "$wheels"/pip-*.whl)/pip")
    without_pip=(--without-pip)
  fi
  python3 -m venv "${without_pip[@]}" "$1" && "$1/bin/python" "${pip[@]}" install --quiet "${@:2}"
}

npm_ready() {
  local input
  for input in package-lock.json package.json .npmrc; do
    [ router/web/node_modules/.package-lock.json -nt "router/web/$input" ] ||
      (cd router/web && npm ci --no-audit --no-fund) || return
  done
}

# conda-forge's binary installs in seconds, and a build takes minutes.
deny_ready() {
  command -v cargo-deny >/dev/null || [ -x "$OUT/tools/deny/bin/cargo-deny" ] ||
    micromamba create -q -y -p "$OUT/tools/deny" -c conda-forge cargo-deny=0.19.0 ||
    CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --root "$OUT/tools/deny" --target-dir "$OUT/tools/target" cargo-deny@0.22.3 || return 1
  rm -rf "$OUT/tools/target"
}

nextest_ready() {
  command -v cargo-nextest >/dev/null || [ -x "$OUT/tools/nextest/bin/cargo-nextest" ] ||
    micromamba create -q -y -p "$OUT/tools/nextest" -c conda-forge cargo-nextest=0.9.132 ||
    cargo install --quiet --locked --debug --root "$OUT/tools/nextest" cargo-nextest@0.9.155
}

actionlint_ready() {
  command -v actionlint >/dev/null || [ -x "$OUT/tools/actionlint/bin/actionlint" ] ||
    micromamba create -q -y -p "$OUT/tools/actionlint" -c conda-forge actionlint=1.7.12 ||
    GOBIN=$OUT/tools/actionlint/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 ||
    { echo "cannot install actionlint: install it, micromamba or Go"; return 1; }
}

integration_packages() {
  need ip iproute2
  # A backup test steps the wall clock.
  need faketime faketime
  # Item videos are transcoded in a sandbox.
  need ffmpeg ffmpeg
  need bwrap bubblewrap
  need vips libvips-tools
  need /usr/sbin/nginx nginx-light
  unpack promtool prometheus
  need curl curl
  # E-mail is sent to a real SMTP server.
  /usr/bin/python3 -c 'import aiosmtpd' 2>/dev/null || need python3-aiosmtpd python3-aiosmtpd
}

browser_packages() {
  integration_packages
  need chromium chromium
  # A machine may have a browser without these fonts.
  need fc-list fontconfig
  [[ $(fc-list :lang=ko) && $(fc-list :color=true) ]] || need fonts-noto fonts-noto-cjk fonts-noto-color-emoji
  need nft nftables
  need turnserver coturn
  need gst-inspect-1.0 python3-gi gir1.2-gst-plugins-bad-1.0 gstreamer1.0-{tools,plugins-base,plugins-good,plugins-bad,nice}
}

# Firefox and its driver, and an ffmpeg with WHIP output.
video_clients_ready() {
  need firefox-esr firefox-esr || return
  [ router/web/tests/node_modules/.package-lock.json -nt router/web/tests/package-lock.json ] ||
    npm ci --prefix router/web/tests || return
  whip_ffmpeg_ready
}

# ffmpeg 8 or later, which stays off the PATH of the nodes.
whip_ffmpeg_ready() {
  command -v "$WHIP_FFMPEG" >/dev/null || micromamba create -q -y -p "$OUT/tools/ffmpeg" -c conda-forge 'ffmpeg=9.0.2=gpl*' ||
    { echo "cannot install ffmpeg from conda-forge: install micromamba, or set WHIP_FFMPEG to ffmpeg 8 or later"; return 1; }
}

gateway_ready() {
  need python3 python3 || return
  # Debian's ffmpeg sends SRT, and depends on libsrt.
  need ffmpeg ffmpeg && need bwrap bubblewrap
}

obs_ready() { need xvfb-run xvfb xauth && need obs obs-studio obs-plugins libgl1-mesa-dri; }

go_ready() {
  local minor
  minor=$(go env GOVERSION 2>/dev/null | cut -d. -f2)
  [ "${minor:-0}" -ge 27 ] || { echo "install Go 1.27 or later (https://go.dev/dl)"; return 1; }
}

# Varnish, WebKitGTK with its decoders, and the Go HLS client unless GOHLSLIB names another build.
hls_clients_ready() {
  need /usr/sbin/varnishd varnish || return
  need xvfb-run xvfb xauth && need WebKitWebDriver webkit2gtk-driver gstreamer1.0-libav || return
  [ "$GOHLSLIB" = "$OUT/tools/bin/gohlslib" ] || return 0
  go_ready || { echo "or set GOHLSLIB"; return 1; }
  CGO_ENABLED=0 GOTOOLCHAIN=local go build -C chaos/peers/gohlslib -buildvcs=false -o "$GOHLSLIB" .
}

# Debian's python3 lacks the venv module, which is a package and not a command.
venv_ready() { python3 -c 'import ensurepip' 2>/dev/null || need python3-venv python3 python3-venv; }

api_ready() {
  venv_ready
  .ci/api install
}

guides_ready() { need ip iproute2 && need curl curl && need jq jq && need openssl openssl && venv_ready; }

# What `chaos run` needs to inject every fault.
chaos_ready() {
  need ip iproute2 && need nft nftables && need mkfs.ext4 e2fsprogs && need xfs_io xfsprogs &&
    need vde_switch vde-switch && need wirefilter vde-wirefilter && need faketime faketime &&
    need age age && need curl curl
}

deploy_ready() {
  browser_packages
  need bwrap bubblewrap || return
  need dpkg-shlibdeps dpkg-dev && need systemd-analyze systemd && need tini tini && need curl curl && need openssl openssl || return
  /usr/bin/python3 -c 'import yaml' 2>/dev/null || need python3-yaml python3-yaml || return
  helm_and_compose_ready
}

helm_and_compose_ready() {
  { command -v helm && command -v docker-compose; } >/dev/null || [ -x "$OUT/tools/deploy/bin/helm" ] ||
    micromamba create -q -y -p "$OUT/tools/deploy" -c conda-forge kubernetes-helm=4.2.0 docker-compose=5.5.1 ||
    { echo "cannot install helm and docker-compose from conda-forge: install them, or micromamba"; return 1; }
}

vm_ready() {
  [ "$(uname -m)" = x86_64 ] || { echo "the vm stage needs an x86-64 machine"; return 1; }
  [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || need debian-archive-keyring debian-archive-keyring || return
  need qemu-system-x86_64 qemu-system-x86 && need mmdebstrap mmdebstrap && need buildah buildah &&
    need mkfs.ext4 e2fsprogs && need ssh openssh-client && need dpkg-shlibdeps dpkg-dev && need ip iproute2 &&
    need ffmpeg ffmpeg && helm_and_compose_ready
}

containers_ready() {
  need openssl openssl && need age age && need ip iproute2 || return
  [ -x "$OUT/tools/kubernetes/bin/kube-apiserver" ] ||
    micromamba create -q -y -p "$OUT/tools/kubernetes" -c conda-forge kubernetes-{server,client}=1.34 kubernetes-helm=4.2.0 \
      etcd || { echo "cannot install Kubernetes from conda-forge: install micromamba"; return 1; }
}
