#!/usr/bin/env bash
# Builds the three man pages from docs/reference: packaging/man/build.sh OUT_DIR.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C
here=$(realpath "$(dirname "$0")")
out=$(realpath -m "${1:?usage: packaging/man/build.sh OUT_DIR}")
command -v lowdown >/dev/null ||
  { echo "holdfast: cannot build the man pages: lowdown is missing. Install that package." >&2; exit 1; }
changelog=$here/../debian/changelog
version=$(sed -n '1s/.*(\(.*\)).*/\1/p' "$changelog")
date=$(date -u -d "$(sed -n '/^ -- /{s/.*>  //p;q}' "$changelog")" +%F)
mkdir -p "$out"
cd "$here/../../docs/reference"

# A page without its title and its table of contents.
sections() { sed -n '/^## /,$p' "$1"; }

# Turns each row of a table of JSON fields into an entry.
# shellcheck disable=SC2016  # the backquotes are Markdown
fields_as_entries() { sed -E '/^\| Field \| Meaning \|$/,+1d; s/^\| (`[^|]*`) \| (.*) \|$/- \1: \2./'; }

# page FILE VOLUME SUMMARY SYNOPSIS SEE_ALSO: the sections come from standard input.
page() {
  local name=${1%.*} roff
  roff=$(
    {
      printf '## Name\n\n%s - %s\n\n' "$name" "$3"
      [ -z "$4" ] || printf '## Synopsis\n\n%s\n\n' "$4"
      cat
      printf '\n## See also\n\n%s\n' "$5"
    } | awk -f "$here/before_lowdown.awk" |
      lowdown -s -tman --out-no-smarty --parse-no-{autolink,codeindent,intraemph,metadata,strike,super} \
        -M "title=${name^^}" -M "section=${1##*.}" -M "date=$date" -M "source=holdfast $version" -M "volume=$2" |
      sed -Ez -f "$here/after_lowdown.sed"
  )
  printf '%s\n' "$roff" >"$out/$1"
}

{
  sections commands.md | sed '/^## Exit status$/,$d'
  sections alerts.md
  echo
  sed -n '/^## Exit status$/,$p' commands.md
} | page holdfast.1 'User Commands' 'store messages on disk and forward them upstream' \
  '**holdfast** *command* [options]' '**holdfast.toml**(5), **holdfast-json**(5), **systemd-creds**(1)'
sections keys.md | page holdfast.toml.5 'File Formats' 'configuration file for holdfast' \
  '*/etc/holdfast/holdfast.toml*' '**holdfast**(1), **holdfast-json**(5)'
sections json.md | fields_as_entries | page holdfast-json.5 'File Formats' 'fields in the JSON output of holdfast' \
  '' '**holdfast**(1), **holdfast.toml**(5)'
