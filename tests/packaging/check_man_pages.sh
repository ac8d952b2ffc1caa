#!/usr/bin/env bash
# Builds the man pages, and checks how groff renders them at 80 columns. 77 = skipped
set -euo pipefail
export LC_ALL=C
tree=$(realpath "$(dirname "$0")/../..")
fail() { echo "FAIL: $*"; exit 1; }
for tool in lowdown groff; do
  command -v "$tool" >/dev/null || { echo "SKIP: man pages: $tool is not installed (packaging/packages.sh)"; exit 77; }
done
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
"$tree/packaging/man/build.sh" "$scratch"
cd "$tree/docs/reference"

words() { grep -oE '[[:alnum:]_]+' | tr '[:upper:]' '[:lower:]' | sort; }

# check PAGE SOURCE...
check() {
  local text=$scratch/$1.txt warnings lost source
  warnings=$(groff -man -Tutf8 -ww -P-cbou -rLL=78n "$scratch/$1" 2>&1 >"$text") || fail "groff failed on $1: $warnings"
  if grep -F '•' "$text"; then fail "$1 has a list item that is not an entry"; fi
  [ -z "$warnings" ] || fail "groff warns about $1: $warnings"
  if LC_ALL=C.UTF-8 grep -E '.{81}' "$text"; then fail "$1 has a line of more than 80 columns"; fi
  if grep -E '\]\(|`|\*\*[[:alnum:]-]|<!--|\|---' "$text"; then fail "$1 shows Markdown syntax"; fi
  # A man page has no table of contents, comment, link target or language of a code block. It has a command's name
  # once, and without the program's. JSON fields become entries, so their tables' header is left out.
  lost=$(comm -23 <(
    for source in "${@:2}"; do sed -n '/^| Field | Meaning |$/d; /^## /,$p' "$source"; done |
      sed -E '/^#### /,/^holdfast /{/^#### /d; s/^holdfast //}; /^ *(```|<!--)/d; s/\]\([^)]*\)//g' | words
  ) <(words <"$text"))
  [ -z "$lost" ] || fail "$1 lacks words of ${*:2}: $(xargs <<<"$lost")"
  echo "$1: $(wc -l <"$text") lines"
}

check holdfast.1 commands.md alerts.md
check holdfast.toml.5 keys.md
check holdfast-json.5 json.md
