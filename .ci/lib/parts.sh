# shellcheck shell=bash
# Divides a long stage into parts, such as `pages:2/3`.

is_part() { [[ $1 =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] && ((BASH_REMATCH[1] <= BASH_REMATCH[2])); }

# part K/N ITEM…: prints every Nth item, starting with the Kth.
part() {
  local items=("${@:2}") index
  for ((index = ${1%/*} - 1; index < ${#items[@]}; index += ${1#*/})); do echo "${items[index]}"; done
}
