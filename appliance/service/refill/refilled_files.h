// Which large files a refill has whole (K10). A file is several records, and a period or a gap can cut it. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "spool/due.h"

namespace holdfast {

class RefilledFiles {
 public:
  // Of any record, in any order, also repeatedly.
  void note(const DueRecord& record);
  bool are_all_whole() const;
  // Whether the record is a piece of a file that was noted, but not with all of its data.
  bool lacks_data_for(const DueRecord& record) const;
  // Whether the record would start a join for which not all data pieces were noted.
  bool is_early_end(const DueRecord& record) const;

 private:
  struct FileSeen {
    std::vector<bool> pieces;
    bool has_end = false, is_cancelled = false;

    bool has_data() const;
  };

  std::map<std::string, FileSeen> files_;  // by id and site; at most 1.4 kB for 78 GiB of kept records
};

}  // namespace holdfast
