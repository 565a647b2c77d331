# shellcheck shell=bash
# What .ci/stages, .ci/quick and .ci/dev must agree on to share compiled crates and select the same tests.
# Source it from the root of the repository.

TARGET=$(cargo metadata --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

# The suites' dev build. Each of their cargo commands selects these packages and features, so a crate is compiled once.
# shellcheck disable=SC2034
WORKSPACE=(--locked --workspace --features 'sfu/ffmpeg,sim/world')
# Unlike `--all-targets`, these do not compile a library as a test if it has `test = false`.
# shellcheck disable=SC2034
ALL_TARGETS=(--bins --examples --tests)
# Add this to `-p CRATE` to resolve the features of WORKSPACE. The package has no tests, so cargo builds none of it.
# shellcheck disable=SC2034
SUITE_FEATURES=(--locked -p test-features)

# The Rust tests that start Cassandra, which only the long suite runs.
# shellcheck disable=SC2034
JVM_TESTS=(
  cassandra_keeps_an_archive_also_with_one_of_three_nodes_dead
  the_archive_loses_nothing_when_cassandra_hangs_or_crashes
  the_live_list_is_read_from_the_database_once
  bidding_continues_while_optional_services_hang_or_crash
)

# cached PROFILE COMMAND…: runs a build with the dependency cache, and saves the cache even if the build fails.
# A failure of the cache only costs time, so it is reported and does not change the status.
cached() {
  local status=0
  .ci/crates bring "$TARGET" "$1" || echo "cannot read the dependency cache; building without it" >&2
  "${@:2}" || status=$?
  .ci/crates keep "$TARGET" "$1" || echo "cannot save the dependency cache" >&2
  return "$status"
}
