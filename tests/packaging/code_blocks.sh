# shellcheck shell=bash
# Reads the code blocks of Markdown pages. Sourced.

# code_lines PAGE...: each line of code as KIND, SECTION, NUMBER and TEXT, separated by tabs. KIND is the block's
# language, or "indented". NUMBER counts the blocks below one heading.
code_lines() {
  awk -v OFS='\t' '
    fenced && /^ *(```|~~~)/ { fenced = 0; next }
    fenced { print kind, section, number, substr($0, indent + 1); next }
    /^ *$/ { after_blank = 1; next }
    { match($0, /^ */); spaces = RLENGTH }
    /^ *(```|~~~)/ { fenced = 1; indented = 0; indent = spaces; kind = substr($0, spaces + 4); number++; next }
    spaces < (indented ? indent : 4) { indented = 0 }
    spaces >= 4 && after_blank && !indented { indented = 1; indent = spaces; number++ }
    indented { print "indented", section, number, substr($0, indent + 1) }
    /^#+ / { section = $0; sub(/^#+ /, "", section); number = 0 }
    { after_blank = 0 }
  ' "$@"
}

# blocks_of_kind KIND PAGE...: the text of all such blocks.
blocks_of_kind() { code_lines "${@:2}" | sed -n "s/^$1\t[^\t]*\t[^\t]*\t//p"; }
