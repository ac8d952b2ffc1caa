# Rewrites the reference's Markdown for lowdown. Each paragraph becomes one line, and each entry becomes a list item
# whose first paragraph is its name. docs/development/extending.md describes the forms of an entry.

# A terminal cannot follow a link. A man page or a section is named, and another page is given by its installed path.
function without_links(text,    done, label, target) {
  while (match(text, /\[[^][]+\]\([^ )]+\)/)) {
    done = done substr(text, 1, RSTART - 1)
    label = target = substr(text, RSTART + 1, RLENGTH - 2)
    text = substr(text, RSTART + RLENGTH)
    sub(/\]\(.*/, "", label)
    sub(/.*\]\(/, "", target)
    if (target ~ /^(alerts\.md)?#/) label = "`" toupper(label) "`"
    else if (label ~ /^(docs|appliance)\//) label = "`/usr/share/doc/holdfast/" label "`"
    else if (sub(/\([15]\)$/, "`&", label)) label = "`" label
    done = done label
  }
  return done text
}

# lowdown needs four spaces for each level of a list.
function margin(level) { return substr("                ", 1, 4 * (level + in_command)) }

function flush(    name) {
  if (paragraph == "") return
  if (match(paragraph, /^- (`[^`]+`( \([^()]*\))?([][ ,=]|\[:)*)+: /)) {
    name = substr(paragraph, 1, RLENGTH - 2)
    paragraph = name "\n\n" margin(depth + 1) substr(paragraph, RLENGTH + 1)
  }
  print margin(depth) without_links(paragraph) "\n"
  paragraph = ""
}

# lowdown's tables need tbl and do not fit a terminal. A table of two short columns becomes aligned text instead.
function flush_table(    row) {
  print margin(0) "```"
  for (row = 1; row <= rows; row++) printf "%s%-" width "s  %s\n", margin(0), left[row], right[row]
  print margin(0) "```\n"
  rows = width = 0
}

/^\|/ && !in_example {
  flush()
  if (/^\|---/) next
  $0 = without_links($0)
  gsub(/`|^\| | \|$/, "")
  if (split($0, cell, / \| /) != 2) { print "a table in a man page needs two columns: " $0 >"/dev/stderr"; exit 1 }
  left[++rows] = cell[1]; right[rows] = cell[2]
  if (length(cell[1]) > width) width = length(cell[1])
  next
}
rows { flush_table() }

{ match($0, /^ */); level = int(RLENGTH / 2); line = substr($0, RLENGTH + 1) }

# A command has a heading and then its synopsis, which becomes the name of an entry.
/^#### / && !in_example { flush(); in_command = 0; in_synopsis = 1; next }
in_synopsis {
  if (line == "```") {
    sub(/^ holdfast /, "", command)
    gsub(/[A-Za-z-][A-Za-z0-9_-]*/, "`&`", command)
    sub(/`options`/, "options", command)
    print "- " command "\n"
    command = ""; in_synopsis = 0; in_command = 1
  } else if (line != "" && line !~ /^```/) command = command " " line
  next
}

line ~ /^```/ {
  flush()
  in_example = !in_example
  depth = level
  print margin(depth) "```" (in_example ? "" : "\n")
  next
}
in_example { print margin(depth) substr($0, 2 * depth + 1); next }

/^###? / {
  flush()
  in_command = 0
  gsub(/`/, "")
  print substr(/^## [^[]/ ? toupper($0) : $0, 2) "\n"
  next
}
line == "" || line ~ /^(- |<!--.*-->$)/ { flush() }
line == "" || line ~ /^<!--.*-->$/ { next }
paragraph == "" { depth = level; paragraph = line; next }
{ paragraph = paragraph " " line }
END { flush() }
