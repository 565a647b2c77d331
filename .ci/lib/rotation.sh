# shellcheck shell=bash
# Divides the deep suite into steps, and runs as many as fit before a deadline. .ci/stages sources it, and defines
# `stages` and `prepare_step`.
#
#   DEEP_START      a number that picks the first step; default 0
#   DEEP_DEADLINE   the Unix time by which the last step must end; default: none

# The time that a step may take on two slow cores. A step is never interrupted, so none starts with less time left.
readonly STEP_MAX_S=600

is_part() { [[ $1 =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] && ((BASH_REMATCH[1] <= BASH_REMATCH[2])); }

# part K/N ITEM…: prints every Nth item, starting with the Kth.
part() {
  local items=("${@:2}") index
  for ((index = ${1%/*} - 1; index < ${#items[@]}; index += ${1#*/})); do echo "${items[index]}"; done
}

spare_seconds() { echo $((DEEP_DEADLINE - STEP_MAX_S - EPOCHSECONDS)); }

# A step's build may take two thirds of the spare time, so that other steps still run if it does not finish.
has_time_for() {
  [ -n "${DEEP_DEADLINE:-}" ] || return 0
  (($(spare_seconds) > 0)) && prepare_step "$1" "$(($(spare_seconds) * 2 / 3 + 1))" && (($(spare_seconds) > 0))
}

# rotate STEP…: runs the steps in a circle from DEEP_START, and prints those that the deadline left out.
rotate() {
  local steps=("$@") left_out=() first step name
  for name in DEEP_START DEEP_DEADLINE; do
    [[ ${!name:-0} =~ ^(0|[1-9][0-9]{0,17})$ ]] || { echo "$name is '${!name}': expected a number"; return 2; }
  done
  first=$((${DEEP_START:-0} % $#))
  for step in "${steps[@]:first}" "${steps[@]:0:first}"; do
    if has_time_for "$step"; then stages "$step"; else left_out+=("$step"); fi
  done
  [ "${#left_out[@]}" = 0 ] || printf '\n=== left out for lack of time: make test-deep ARGS="%s"\n' "${left_out[*]}"
}
