# Adapts the output of lowdown 1 or 2 to the conventions of man pages. Run it with -Ez.

# A list item becomes a tagged paragraph.
s/\n\.IP "\\\(bu" [0-9]+\n([^\n]*)\n(\.IP\n)?/\n.TP\n\1\n/g

# A terminal has no constant-width font. Code is bold, and a placeholder such as `NAME` is italic.
s/\\f(C|\(CR)([A-Z_]+\\fR)/\\fI\2/g
s/\\f(C|\(CR)/\\fB/g

# Options must be copied with an ASCII hyphen, and whatis(1) looks for the same character. The date stays as it is.
s/-/\\-/g
s/"([0-9]{4})\\-([0-9]{2})\\-([0-9]{2})" "holdfast/"\1-\2-\3" "holdfast/
s/^\.\\"[^\n]*/.\\" -*- coding: utf-8 -*-/
s/\n\.(SH|SS)\n/\n.\1 /g

# Do not hyphenate or justify: the text is full of identifiers.
s/\n\.TH [^\n]*/&\n.nr HY 0\n.ds AD l\n.nh\n.ad l/
