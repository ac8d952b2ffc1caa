// The peak memory of the real program after a restart, with small records and a batched HTTP target.
//
// restart_rss_drain   a restart with a backlog, until all of it is delivered
// restart_rss         a restart with an empty spool, after every journal segment has been used
// restart_rss_unused  the same, with segments that were never used, which recovery must search to their ends
// restart_rss_killed  a restart after a kill, with an empty spool and a journal that is full of delivered records
#pragma once

#include "tests/bench/figures.h"

namespace holdfast {

void measure_restart_memory(const Scale& scale);

}  // namespace holdfast
